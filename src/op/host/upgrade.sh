# Replaces etcd by another version. The replaced binaries and settings stay in the run's directory until etcd
# has started, and are restored if it does not start.
# $way: `programs` in the folder $what, the `package` $what, or the `command` $what.
find_binary() { binary=; pid=; text=; maker=; runs_as=; { facts; find_program; } >/dev/null 2>&1; }
installed() { as_etcd "$binary" --version 2>/dev/null | sed -n 's/^etcd Version: *//p' | head -n 1; }
fits() { case $1 in "$version" | "$version".* | "$version"[-+]*) ;; *) return 1 ;; esac; }
# The places of etcd and its tools. A tool is next to etcd, unless it is only on the path.
place_of() {
  [ "$1" != etcd ] || { printf '%s' "$binary"; return; }
  at=; [ -e "${binary%/*}/$1" ] || on_path "$1"; printf '%s' "${at:-${binary%/*}/$1}"
}
keep_programs() {
  [ ! -e "$old/whole" ] || return 0
  at_end '[ -e "$old/whole" ] || rm -rf -- "$old"'
  private_dir "$old"
  for f in etcd etcdctl etcdutl; do
    p=$(place_of $f)
    [ ! -e "$p" ] && [ ! -L "$p" ] || try cp -a -T -- "$p" "$old/$f"
  done
  installed >"$old/version" || fail disk-full "cannot write $old/version"
  sync "$old"/*
  try touch "$old/whole"
}
# Replaces $2 by $1 in one step, $4 by $3 and so on, once there is a copy of each: for one there may be no room. Another account may own the
# folder: the copy is made where that account cannot put a link.
exchange() {
  (
    ends=
    enter 5 "$(dirname -- "$2")"
    make_room 5 6
    at_end 'leave_room 5 6'
    new=/proc/self/fd/6/new
    place=/proc/self/fd/5/$(basename -- "$2")
    # The SELinux label of the source would keep systemd from executing the binary. The copy gets the attributes of the file that it replaces,
    # or else the label of the directory.
    try cp -P --preserve=timestamps -T -- "$1" "$new"
    if [ ! -L "$new" ]; then
      try chown root:root -- "$new"
      try chmod 755 -- "$new"
      [ ! -f "$place" ] || copy_attributes "$place" "$new"
      sync "$new"
    fi
    shift 2
    [ $# = 0 ] || exchange "$@"
    try mv -f -T -- "$new" "$place"
  ) || exit 1
}
# Runs a function, and prints why it failed instead of reporting it: there is more to do before the end.
told() { fail() { by_name "$2"; exit 1; }; "$@"; }
# The versions of package $1 that apt offers, the newest first.
offered() { apt-cache madison "$1" | awk -F'|' '{ gsub(/ /, "", $2); print $2 }'; }
# Packages from the same source, such as etcd-client, are upgraded, too.
packages() {
  new=$(offered "$what" | awk -v v="$version" 'index($0, v) == 1 && substr($0, length(v) + 1, 1) !~ /[0-9]/ { print; exit }')
  [ -n "$new" ] || fail missing "apt offers no $what $version on this host: apt-get update"
  of=$(dpkg-query -W -f '${source:Package}' "$what" 2>/dev/null)
  { echo "$what"; dpkg-query -W -f '${source:Package} ${db:Status-Status} ${Package}\n' 2>/dev/null | awk -v of="$of" 'of != "" && $1 == of && $2 == "installed" { print $3 }'; } |
    sort -u | while read -r p; do ! offered "$p" | grep -qxF "$new" || printf '%s=%s ' "$p" "$new"; done
}
install_version() {
  case $way in
    programs)
      set --
      for f in etcd etcdctl etcdutl; do
        [ ! -e "$what/$f-$version" ] || set -- "$@" "$what/$f-$version" "$(place_of $f)"
      done
      [ $# = 0 ] || said=$(told exchange "$@") || failed_install "the programs could not be replaced: $said" ;;
    package)
      all=$(packages) || { printf '%s\n' "$all"; exit 1; }
      # A restart by the package would also restart the units that require etcd.
      offline=
      [ -z "$(running_dependents)" ] || offline=SYSTEMD_OFFLINE=1
      said=$(env $offline DEBIAN_FRONTEND=noninteractive apt-get install -y --allow-downgrades -o Dpkg::Options::=--force-confold $all 2>&1 </dev/null) ||
        failed_install "apt-get install $all: $(printf '%s\n' "$said" | tail -n 3)"
      [ -z "$offline" ] || op_reload ;;
    command)
      said=$(cd /; VERSION=$version sh -c "$what" 2>&1 </dev/null) || failed_install "the command ended with status $?: $(printf '%s\n' "$said" | tail -n 3)" ;;
  esac
}
same_file() { [ "$(readlink -- "$1")" = "$(readlink -- "$2")" ] && cmp -s -- "$1" "$2"; }
put_programs_back() {
  for f in etcd etcdctl etcdutl; do
    p=$(place_of $f)
    if [ -e "$old/$f" ] || [ -L "$old/$f" ]; then
      same_file "$old/$f" "$p" || exchange "$old/$f" "$p"
    elif [ $way = programs ] && same_file "$what/$f-$version" "$p"; then
      # The upgrade added this binary.
      rm -f -- "$p"
    fi
  done
}
# Installs the previous version again, and starts what the installation has stopped.
go_back() {
  was=$(cat "$old/version")
  put_programs_back
  unrestored=
  problem=$(told restore_settings) || unrestored="; failed to restore the settings: $problem. The previous files are in $keep"
  again="etcd $was runs again"
  if runs_installed && [ "$(show ActiveState)" = active ]; then again="etcd $was still runs"; return 0; fi
  before=$(show InvocationID)
  op_restart
  has_started "$before" || again="etcd $was was installed again, and does not start either"
}
failed_install() {
  go_back
  rm -rf -- "$old"
  ! is_full "$1" || fail disk-full "$1; $again$unrestored"
  fail refused "$1; $again$unrestored"
}
# Whether the member has joined. If it still does so after ten minutes, the next step waits for it.
has_started() {
  type=$(show Type) n=0 stays=0 ended=0
  while [ $n -lt 3000 ]; do
    n=$((n + 1))
    now=$(show InvocationID)
    case $(show ActiveState).$(show SubState) in
      active.running)
        [ "$now" = "$1" ] || stays=$((stays + 1))
        # Unless the unit reports when etcd is ready (`notify`), etcd must stay up for a while.
        if [ $stays -gt 0 ] && { [ "$type" = notify ] || [ $stays -ge 25 ]; }; then return 0; fi ;;
      failed.* | inactive.* | *.auto-restart*)
        stays=0 job=$(show Job)
        [ -n "${job#0}" ] || ended=$((ended + 1))
        [ $ended -lt 5 ] || return 1 ;;
    esac
    sleep 0.2
  done
}
runs_installed() { pid=$(show MainPID); [ "${pid:-0}" != 0 ] && [ "/proc/$pid/exe" -ef "$binary" ]; }
# etcd runs: the sent and the replaced files are no longer needed, and would fill the disk.
clear_up() {
  rm -rf -- "$old"
  [ $way != programs ] || rm -f -- "$what"/*"-$version" "$what"/*"-$version.etcdops-sha256"
  return 0
}
op_upgrade() {
  known
  find_binary
  case ${binary##*/} in etcd) ;; *) fail unsupported "$unit.service starts ${binary:-nothing}, and which etcd that is is not known" ;; esac
  old=$keep/programs-before-$version
  keep_programs
  op_drop_override
  before=$(show InvocationID)
  keep_flags
  is_checked=no
  fits "$(installed)" || check_before_install
  said=$(told write_settings) || failed_install "failed to change the settings: $said"
  fits "$(installed)" || install_version
  now=$(installed)
  if ! fits "$now"; then
    failed_install "after the installation, $binary is etcd ${now:-of an unknown version}, not $version"
  fi
  [ "$is_checked" = yes ] || check_after_install
  # A package may have restarted it.
  if runs_installed && [ "$(show ActiveState)" = active ]; then clear_up; return 0; fi
  runs_installed || { before=$(show InvocationID); op_restart; }
  if has_started "$before"; then clear_up; return 0; fi
  why=$(journalctl -q -u "$unit.service" -n 300 --no-pager -o cat 2>/dev/null | why_ended | cut -c1-600)
  failed_install "etcd $version ended at its start: ${why:-its log does not say why}"
}
