require_accounts() {
  [ -z "$user" ] || getent passwd -- "$user" >/dev/null || fail missing "its owner, the user $user, does not exist on this host"
  [ -z "$group" ] || getent group -- "$group" >/dev/null || fail missing "its group $group does not exist on this host"
}
# Unpacks the input, an archive in base64, in the room of descriptor 6.
unpack_input() {
  base64 -d >/proc/self/fd/6/archive || fail refused "cannot write the content of $path"
  [ "$(digest /proc/self/fd/6/archive)" = "$sha256" ] || fail lost 'only a part of the content arrived'
  try tar -x -f /proc/self/fd/6/archive -C /proc/self/fd/6/ --same-owner --same-permissions --acls --xattrs --selinux
  # Without its ACL, the group of the file would get the permissions of the mask. tar only warns of that.
  case $said in *acl_from_text*) fail missing 'its ACL names a user or group that does not exist on this host' ;; esac
  # tar has set the IDs of the archive. It does not look up the names in a PAX header.
  [ -z "$user" ] || try chown -- "$user" "/proc/self/fd/6/$name"
  [ -z "$group" ] || try chown -- ":$group" "/proc/self/fd/6/$name"
}
is_taken() { [ -e "$1" ] || [ -L "$1" ]; }
op_put_back_file() {
  ! is_taken "$path" || return 0
  require_accounts
  make_folder "$(dirname -- "$path")"
  enter 5 "$(dirname -- "$path")"
  make_room 5 6
  at_end 'leave_room 5 6'
  unpack_input
  try sync -- "/proc/self/fd/6/$name"
  place=/proc/self/fd/5/$(basename -- "$path")
  # Some versions of mv fail if the path has appeared meanwhile.
  said=$(mv -n -T -- "/proc/self/fd/6/$name" "$place" 2>&1) || is_taken "$place" || fail refused "$said"
  sync -- /proc/self/fd/5/.
}
