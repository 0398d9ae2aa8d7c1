# A change that another program has made since the inspection is not overwritten. $was: the SHA-256 of the earlier content, `-` if there was no file.
as_it_was() {
  [ -n "$was" ] || return 0
  if [ -e "$path" ]; then now=$(digest "$path"); else now=-; fi
  [ "$now" != "$was" ] || return 0
  fail refused "$path has been changed by another program since it was looked at; it is left unchanged"
}
# Sets $place to the file that is to be replaced. Others than etcd may use what a link leads to, such as the authorities in /etc/ssl/certs: the link
# stays, unless another account than root could have made it.
find_place() {
  place=$path
  [ -L "$path" ] && [ -e "$path" ] || return 0
  [ -n "$(others_on_way "$(dirname -- "$path")/."; others_on_way "$path")" ] || place=$(readlink -f -- "$path")
}
op_write() {
  [ ! -d "$path" ] || fail refused "$path is a folder"
  if [ -f "$path" ] && cmp -s -- "$input" "$path" && [ -z "$mode$owner${like:-}" ]; then return 0; fi
  find_place
  make_folder "$(dirname -- "$place")"
  enter 5 "$(dirname -- "$place")"
  make_room 5 6
  at_end 'leave_room 5 6'
  new=/proc/self/fd/6/new
  try cp -- "$input" "$new"
  dress "$new"
  as_it_was
  keep_old
  try sync -- "$new"
  as_it_was
  try mv -f -T -- "$new" "/proc/self/fd/5/$(basename -- "$place")"
  sync -- /proc/self/fd/5/.
}
