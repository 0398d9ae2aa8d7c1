same_filesystem() { [ "$(stat -c '%d %m' -- "$1")" = "$(stat -c '%d %m' -- "$2")" ]; }
op_rename() {
  [ -e "$from" ] || [ -L "$from" ] || fail missing "$from is not there"
  [ ! -e "$to" ] && [ ! -L "$to" ] || fail refused "$to is there already"
  parent=$(dirname -- "$to")
  [ -d "$parent" ] || fail missing "the folder $parent is not there"
  ! is_mount "$from" || fail unsupported "$from is a mount point and cannot be renamed"
  same_filesystem "$(dirname -- "$from")" "$parent" || fail unsupported "$from and $to are on different file systems: this would be a copy, not a rename"
  enter 7 "$(dirname -- "$from")"
  enter 8 "$parent"
  from=/proc/self/fd/7/$(basename -- "$from") to=/proc/self/fd/8/$(basename -- "$to")
  try mv -n -T -- "$from" "$to"
  [ -e "$to" ] && [ ! -e "$from" ] || fail refused "the rename had no effect"
  sync -- /proc/self/fd/8/.
}
