# Whether the owner of a folder could create it again: the folder around it may belong to root.
owner_may_make() {
  around=$(dirname -- "$1")
  if [ "$(id -u)" != 0 ]; then test -w "$around"; return; fi
  setpriv --reuid="$(stat -c %u -- "$1")" --regid="$(stat -c %g -- "$1")" --clear-groups test -w "$around" 2>/dev/null
}
# Of etcd's own folders an empty one stays: a unit that works in it, or may write nowhere else, does not start without. So it does where its
# owner could not make one. It is made first, so that a stop in between is seen.
op_move_aside() {
  if ! is_mount "$path"; then
    enter 5 "$(dirname -- "$path")"
    name=$(basename -- "$path")
    empty=/proc/self/fd/5/$name.etcdops-empty
    if [ -d "$path" ] && [ ! -L "$path" ] && [ ! -e "$to" ] && { [ "${etcds:-no}" = yes ] || ! owner_may_make "$path"; }; then
      [ -d "$empty" ] || try mkdir -m 700 -- "$empty"
      step 5 6 "$name.etcdops-empty"
      copy_attributes "$path" /proc/self/fd/6/.
    fi
    if [ ! -d "$empty" ] || [ -e "$path" ]; then from=$path; op_rename; fi
    if [ -d "$empty" ]; then try mv -n -T -- "$empty" "/proc/self/fd/5/$name"; sync -- /proc/self/fd/5/.; fi
    return
  fi
  enter 5 "$path"
  inside=$(basename -- "$to")
  [ -d "/proc/self/fd/5/$inside" ] || try mkdir -m 700 -- "/proc/self/fd/5/$inside"
  step 5 6 "$inside"
  for entry in /proc/self/fd/5/* /proc/self/fd/5/.[!.]* /proc/self/fd/5/..?*; do
    [ -e "$entry" ] || [ -L "$entry" ] || continue
    case ${entry##*/} in "$inside" | lost+found | *.etcdops-*) continue ;; esac
    try mv -n -T -- "$entry" "/proc/self/fd/6/${entry##*/}"
  done
  sync -- /proc/self/fd/5/.
}
