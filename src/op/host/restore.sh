# Makes a data directory from a snapshot: in a folder of its own, where it is checked, gets its owner and is recorded in $proof. Only then it gets its name.
# The remains of an earlier attempt are in the same folder, and are removed.
give_up() {
  for made in "$part" "$part.tar" "$wal_part"; do [ -z "$made" ] || rm -rf -- "$made"; done
  # The proof is written before the WAL directory gets its name. Without it, no earlier attempt has created that directory.
  if [ -s "$proof" ]; then
    case $wal_place in *.etcdops-*) rm -rf --one-file-system -- "$wal_place" ;; esac
  fi
}
leave_rooms() { part_done; [ -z "$wal_place" ] || leave_room 7 8; }
whole() { { [ "$inside" = ./v2/member ] || [ -s "$part/member/snap/db" ]; } && ls "${wal_part:-$part/member/wal}"/*.wal >/dev/null 2>&1; }
place_wal() {
  # An archive does not keep preallocated space: there are holes where etcd had allocated some.
  for log in "$part"/member/wal/*.wal; do fallocate -l "$(stat -c %s -- "$log")" -- "$log" 2>/dev/null || :; done
  if [ -n "$wal_part" ]; then mkdir -p -- "${wal_part%/*}" && mv -T -- "$part/member/wal" "$wal_part"; fi
}
unpack() { extract_data "$file" "$inside" "$part" && place_wal; }
# The input is an archive with the WAL, the raft snapshot, and the pages in which the database differs from the backup.
assemble() {
  db=$part/member/snap/db
  base64 -d <"$input" >"$part.tar" && extract_data "$part.tar" ./member "$part" || return
  read -r page_size first_page meta_page <"$db.at" || return
  cp --reflink=auto -- "$file" "$db" || return
  # This also cuts off the digest at the end of a snapshot.
  dd if="$db.pages" of="$db" bs="$page_size" seek="$first_page" status=none || return
  dd if="$db.meta" of="$db" bs="$page_size" seek="$meta_page" conv=notrunc status=none || return
  rm -f -- "$part.tar" "$db.at" "$db.pages" "$db.meta"
  truncate -s 64000000 -- "$part"/member/wal/*.wal && place_wal
}
make_data() {
  if [ "$build" = yes ]; then assemble 2>&1; return; fi
  if [ "$tool" = tar ]; then unpack 2>&1; return; fi
  if [ -n "$wal_part" ]; then set -- "$@" --wal-dir "$wal_part"; fi
  if [ "$bump" != 0 ]; then set -- "$@" --bump-revision "$bump" --mark-compacted; fi
  if [ "$(basename -- "$program")" = etcdctl ]; then ETCDCTL_API=3; export ETCDCTL_API; fi
  "$program" snapshot restore "$file" --data-dir "$part" --name "$name" --initial-cluster "$initial_cluster" \
    --initial-cluster-token "$token" --initial-advertise-peer-urls "$peer_urls" "$@" </dev/null 2>&1
}
# Sets $owner to the unit's user, or to nothing if it has no account. One that systemd makes up exists only while etcd runs.
find_data_owner() {
  owner=
  case $user in
    '') ;;
    *[!0-9]*) ! id -u -- "$user" >/dev/null 2>&1 || owner=$user: ;;
    # The user of a container is a number, and needs no account on the host.
    *) owner=$user ;;
  esac
}
# Gives the new directory $1 the attributes of the old directory $2. The owner is the unit's user in any case.
dress_directory() {
  find_data_owner
  try chmod 700 -- "$1"
  try find "$1" -exec sync -- {} +
  # chcon and matchpathcon fail on hosts without SELinux labels.
  if [ -d "$2" ]; then
    chcon -R -h --reference="$2/." -- "$1" 2>/dev/null
    copy_attributes "$2" "$1"
    if [ -z "$owner" ] || [ "$(stat -c %U -- "$1")" = "$user" ] || [ "$(stat -c %u -- "$1")" = "$user" ]; then
      owner=$(stat -c %u:%g -- "$1")
    else
      # With an ACL, the bits of the group are its mask.
      case $(ls -ld -- "$1") in ??????????+*) ;; *) try chmod 700 -- "$1" ;; esac
    fi
  else
    ! label=$(matchpathcon -n -- "$2" 2>/dev/null) || chcon -R -h -- "$label" "$1" 2>/dev/null
    # systemd changes the owner in the state directory of a dynamic user only if that of the top is wrong.
    [ -n "$owner" ] || [ -z "$user" ] || owner=$(stat -L -c %u:%g -- "$(nearest "$2")")
  fi
  [ -z "$owner" ] || try chown -R -h -- "$owner" "$1"
}
# No other account can reach the new directories yet.
dress_data() {
  case $wal_part in
    '' | "$part"/*) ;;
    *)
      wal_dir=${wal_into%.etcdops-*}
      [ -d "$wal_dir" ] || wal_dir=$data_dir
      dress_directory "$wal_part" "$wal_dir" ;;
  esac
  dress_directory "$part" "$data_dir"
}
# For another host, which sets the owner. Space that etcd has allocated for its log and not written yet need not be sent.
pack_data() {
  for log in "$part"/member/wal/*.wal; do fallocate -d -- "$log" 2>/dev/null || :; done
  said=$(tar -C "$part" -S --hole-detection=raw -cf "$part.tar" ./member 2>&1) || { give_up; ended_badly; }
  rm -rf -- "$part"
  try mv -T -- "$part.tar" "$part"
  try sync -- "$part"
}
ended_badly() {
  case $said in *'o space left'* | *'isk quota'*) fail disk-full "$said" ;; esac
  fail refused "$said"
}
# Up to version 1 the proof was a file next to the data, where etcd's account could write it: such data is moved aside, and made again.
put_aside() {
  for made in "$into" ${wal_into:+"$wal_into"}; do
    if [ -e "$made" ]; then from=$made to=$made.unproved; op_rename; fi
  done
  rm -f -- "$place.restored"
}
op_restore() {
  # The input can contain values of the backup.
  [ "$build" != yes ] || at_end 'rm -f -- "$input"'
  if [ "$pack" = yes ]; then kind_made=-f; else kind_made=-d; fi
  if [ $kind_made "$into" ] && [ "$(cat -- "$proof" 2>/dev/null)" = "$stamp" ]; then return 0; fi
  path=$into
  set_part
  # A log in the data directory gets its name together with it.
  wal_part= wal_place=
  case $wal_into in
    '') ;;
    "$into"/*) wal_part=$part${wal_into#"$into"} wal_into= ;;
    *)
      make_folder "$(dirname -- "$wal_into")"
      enter 7 "$(dirname -- "$wal_into")"
      room_of 7 8 "$wal_into"
      wal_part=/proc/self/fd/8/part wal_place=/proc/self/fd/7/$(basename -- "$wal_into") ;;
  esac
  if [ -e "$into" ] || [ -e "$wal_into" ]; then
    [ ! -f "$place.restored" ] || put_aside
  fi
  [ ! -e "$into" ] || fail refused "$into is there already, and no restore of this run made it"
  case $tool in "$root"/*) make_runnable "$tool" || fail unsupported "$cannot_run"; tool=$runnable ;; esac
  [ "$build" = yes ] || program=$(command -v "$tool") || fail missing "there is no $tool on this host"
  [ -f "$file" ] || fail missing "$file is not there"
  # The mounted disk would be moved with the old directory, and the next boot would mount it over the new one.
  inner=
  [ ! -d "$data_dir" ] || inner=$(mounted_in "$(cd -P -- "$data_dir" && pwd -P)")
  [ -z "$inner" ] || fail unsupported "another file system is mounted in $data_dir, at $inner: mount it elsewhere, and let etcd's wal-dir name a folder on it"
  umask 077
  # Compared with the verified digest: the tool would read the whole file again for the digest at its end.
  got=$(digest "$file")
  [ "$got" = "$sha256" ] || fail refused "$file has SHA-256 $got, not $sha256"
  set -- --skip-hash-check
  give_up
  [ ! -e "$wal_place" ] || fail refused "$wal_into already exists, and no restore of this run created it"
  said=$(make_data "$@") && code=0 || code=$?
  if [ "$code" != 0 ] || ! whole; then
    give_up
    # The cause of a panic comes before its stack trace.
    said=$(printf '%s\n' "$said" | sed '/^panic: /q' | tail -n 5)
    [ "$code" != 0 ] || said="$tool said it had restored, and made no data directory; it said: $said"
    ended_badly
  fi
  if [ "$pack" = yes ]; then pack_data; else dress_data; fi
  private_dir "${proof%/*}"
  printf '%s\n' "$stamp" >"$proof" || { give_up; fail disk-full "cannot write $proof"; }
  try sync -- "$proof" "${proof%/*}"
  # The data directory gets its name last.
  if [ -n "$wal_place" ]; then try mv -n -T -- "$wal_part" "$wal_place"; sync -- /proc/self/fd/7/.; fi
  try mv -n -T -- "$part" "$place"
  [ ! -e "$part" ] || fail refused "$into has appeared in the meantime, and no restore of this run made it"
  sync -- "${place%/*}/."
  leave_rooms
  [ "$pack" != yes ] || remember "$into" "$(digest "$into")"
}
