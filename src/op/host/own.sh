# Of files alone: another name of one may be anywhere on the file system, and the owner of the one is that of the other.
op_own() {
  [ -e "$path" ] || fail missing "$path is not there"
  [ ! -L "$path" ] || fail refused "$path is a link: name what it leads to"
  [ -f "$path" ] || [ -d "$path" ] || fail refused "$path is neither a file nor a folder"
  enter 5 "$(dirname -- "$path")"
  name=$(basename -- "$path")
  twice=$(find "/proc/self/fd/5/$name" ! -type d -links +1 -print -quit)
  [ -z "$twice" ] || fail refused "$twice has another name besides (a hard link), which would get another owner too"
  eval 'exec 6<"/proc/self/fd/5/$name"'
  [ "$(stat -L -c %d:%i /proc/self/fd/6)" = "$(stat -c %d:%i "/proc/self/fd/5/$name")" ] || fail refused "$path is a link: name what it leads to"
  opened=/proc/self/fd/6
  [ ! -d "$opened" ] || opened=$opened/.
  [ -z "$mode" ] || try chmod -- "$mode" "$opened"
  if [ -d "$opened" ]; then try chown -R -h -- "$owner" "$opened"; else try chown -- "$owner" "$opened"; fi
}
