# shellcheck shell=sh
# Reports what the next boot would not bring back: the service that starts etcd, and the storage of its data.

# Whether unit $1 is enabled, or the boot pulls it in through another unit.
is_boot_unit() {
  [ ! -L "/etc/systemd/system/multi-user.target.wants/$1" ] || return 0
  case $(systemctl is-enabled -- "$1") in
    enabled | alias) return 0 ;;
    # Such a service cannot be enabled, and is usually started by configuration management.
    static) case $1 in *.service) return 0 ;; esac ;;
    enabled-runtime | transient) return 1 ;;
  esac
  systemctl list-dependencies --reverse --all --plain -- "$1" | grep -qE ' (multi-user|graphical|default)\.target$' && return 0
  # A socket does not count, because it waits for a client.
  systemctl show -p TriggeredBy -- "$1" | grep -qE '\.(timer|path|automount)( |$)'
}
boot_service() {
  if [ -n "$fragment" ]; then
    set -- "$unit"
  elif [ -n "$engine" ]; then
    case ${policy:-} in always | unless-stopped) ;; *) put no_restart_policy yes; return ;; esac
    if [ "$engine" = podman ]; then set -- podman-restart; else set -- docker; fi
  elif [ -n "${distribution:-}" ]; then
    set -- "$service"
  elif [ -n "${kubelet:-}" ]; then
    set -- kubelet
  else
    return 0
  fi
  # The unit of an engine or kubelet may have another name, as in a snap.
  is_boot_unit "$1.service" || [ "$(systemctl show -p LoadState "$1.service")" != LoadState=loaded ] || put not_at_boot "$1.service"
}
# Prints the type, the source and the mount point of the file system that holds path $1. A directory that is bound onto itself is skipped.
mount_of() {
  export path="$1"
  exec awk '{ gsub(/\\040/, " ", $4); gsub(/\\040/, " ", $5); sub(/\/$/, "", $4); sub(/\/$/, "", $5) }
    index(ENVIRON["path"] "/", $5 "/") == 1 {
      for (i = 7; i < NF && $i != "-"; i++) continue
      parent[$1] = $2; point[$1] = $5; found[$1] = $(i + 1) " " $(i + 2) " " ($5 == "" ? "/" : $5)
      place[$1] = $3 $4 substr(ENVIRON["path"], length($5) + 1)
    }
    END {
      # Of two mounts with one parent, the one that is nearer to the root hides the other.
      for (id in parent) {
        above = (parent[id] in point) && parent[id] != id ? parent[id] : "top"
        if (!(above in child) || length(point[id]) < length(point[child[above]])) child[above] = id
      }
      for (id = child["top"]; id != ""; id = child[id]) if (place[id] != place[last]) last = id
      print found[last]
    }' /proc/self/mountinfo
}
# Compares one line of `declared_volumes` with $stored and its $mounted_at.
compare_volume() {
  IFS='	' read -r declared_in target origin options <<END
$1
END
  target=${target%/}
  if [ "$declared_in" != /etc/fstab ]; then
    case $stored/ in "$target"/*) ;; *) return 0 ;; esac
    [ ${#target} -le ${#mounted_at} ] || systemctl is-active --quiet -- "${declared_in##*/}" ||
      ! is_boot_unit "${declared_in##*/}" || hidden_by=$target$nl$declared_in
    return 0
  fi
  # Resolving the mount point of a network file system can hang.
  case $origin in *:/* | //*) ;; *) [ ! -L "$target" ] && [ ! -L "${target%/*}" ] || target=$(readlink -m -- "$target") ;; esac
  case ,$options, in *,x-systemd.automount,*) automatic=yes ;; *,noauto,*) automatic=no ;; *) automatic=yes ;; esac
  if [ "$target" = "$mounted_at" ]; then
    in_fstab=$automatic fstab_source=$origin fstab_options=$options
  elif [ $automatic = yes ] && [ ${#target} -gt ${#mounted_at} ] && [ "${origin%/}" != "$target" ]; then
    case $stored/ in "$target"/*) hidden_by=$target$nl$declared_in ;; esac
  fi
}
# Whether $mounted_at was mounted before systemd started, as by the manager of a host that is a container.
is_inherited() {
  # shellcheck disable=SC2046
  set -- $(systemctl show -p ActiveEnterTimestampMonotonic -- "$(mount_unit)" systemd-journald.socket | cut -s -d= -f2)
  [ $# = 2 ] && [ "$1" -le "$2" ]
}
mount_unit() { systemd-escape --path --suffix=mount "$mounted_at"; }
# Whether something other than an automatic entry in /etc/fstab mounts $mounted_at.
is_mounted_at_boot() {
  case $in_fstab$nl$(systemctl show -p FragmentPath -p SourcePath -- "$(mount_unit)") in
    # Until the next daemon-reload, systemd does not know that an entry got `noauto`, or was removed.
    no*) for f in /run/systemd/generator/*-fs.target.*/"$(mount_unit)"; do [ ! -L "$f" ] || return 1; done ;;
    *SourcePath=/etc/fstab*) return 1 ;;
    *FragmentPath=/run/systemd/system/*) return 1 ;;
    *FragmentPath=/*) ;;
    *) [ "$fs_type" = zfs ] || is_inherited; return ;;
  esac
  is_boot_unit "$(mount_unit)"
}
# Whether /etc/fstab names a device that is missing, or is not the mounted one.
is_other_device() {
  # Without udev, devices have no links. btrfs shows only one of its devices.
  [ -d /dev/disk ] && [ -b "$fs_source" ] && [ "$fs_type" != btrfs ] || return 1
  case $fstab_source in
    *[\"\ ]* | LABEL=*/*) return 1 ;;
    UUID=*) set -- "/dev/disk/by-uuid/${fstab_source#*=}" ;;
    LABEL=*) set -- "/dev/disk/by-label/${fstab_source#*=}" ;;
    /dev/*) set -- "$fstab_source" ;;
    *) return 1 ;;
  esac
  [ -e "$1" ] || set -- "$(findfs "$fstab_source")"
  [ "$(stat -L -c %t:%T -- "$1")" != "$(stat -L -c %t:%T -- "$fs_source")" ]
}
# Sets $lost to the fault and its mount point if directory $1 would not survive a reboot. $2 has a dot for each bind mount so far.
check_storage() {
  lost=unknown mounted=
  cd -P -- "$1" && stored=$PWD && cd / && mounted=$(mount_of "$stored")
  [ -n "$mounted" ] || return 0
  lost='' in_fstab='' fstab_source='' fstab_options='' hidden_by=''
  fs_type=${mounted%% *} fs_source=${mounted#* }
  mounted_at=${fs_source#* } fs_source=${fs_source%% *}
  each_line compare_volume "$volumes"
  [ -z "$hidden_by" ] || { lost="hidden $hidden_by"; return; }
  case $intact in *"$nl$mounted$nl"*) return 0 ;; esac
  case $fs_type:$fs_source in
    tmpfs:tmpfs | tmpfs:none | tmpfs:shm | ramfs:* | devtmpfs:* | rootfs:* | *:/dev/zram* | *:/dev/ram[0-9]*) lost=memory ;;
    # A tmpfs that is bound into a container from outside outlives the container.
    tmpfs:*) [ -e /run/systemd/container ] && is_inherited || lost=memory ;;
    *)
      case $stored/ in /tmp/*) lost='temporary /tmp'; return ;; esac
      [ "$mounted_at" != / ] || return 0
      [ "$in_fstab" = yes ] || is_mounted_at_boot || lost=undeclared ;;
  esac
  # shellcheck disable=SC3013
  case $lost,$fstab_options, in
    [!,]*) ;;
    *,bind,* | *,rbind,*)
      if [ ! "$fstab_source" -ef "$mounted_at" ]; then lost='other-source'
      elif [ "$2" != .... ]; then check_storage "$fstab_source" "$2."; return; fi ;;
    *) ! is_other_device || lost='other-source' ;;
  esac
  if [ -n "$lost" ]; then lost="$lost $mounted_at"; else intact=$intact$mounted$nl; fi
}
# The database and the WAL can each be behind a link or a mount.
boot_storage() {
  case $reported in *"$nl$1$nl"*) return 0 ;; esac
  reported=$reported$1$nl lost=
  if [ -d "$1/member/snap" ]; then check_storage "$1/member/snap" ''; else check_storage "$1" ''; fi
  [ -n "$lost" ] || [ ! -d "$1/member/wal" ] || check_storage "$1/member/wal" ''
  [ -z "$lost" ] || put storage "$1$nl$lost"
}
boot_facts() {
  [ "$init" = systemd ] || return 0
  boot_service
  volumes=$(declared_volumes) intact=$nl reported=$nl
  each_line boot_storage "$start_dirs"
}
