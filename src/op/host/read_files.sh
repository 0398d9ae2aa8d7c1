# Prints the directories above $1, the topmost first.
list_parents() {
  [ -n "${1%/*}" ] || return 0
  list_parents "${1%/*}"
  printf '%s\n' "${1%/*}"
}
# Prints the files and directories at $1. A name with a line break cannot be stored.
list_tree() { find -L "$1" -name "*$nl*" -prune -o \( -type f -o -type d \) -print; }
# Adds the path $1 to $entries, unless it does not exist.
add_entries() {
  if [ ! -e "$1" ]; then
    find_nearest "$1"
    [ ! -d "$p" ] || [ -x "$p" ] || fail refused "$p: Permission denied"
    return 0
  fi
  tree=$(list_tree "$1" 2>/dev/null) || fail refused "$(list_tree "$1" 2>&1 >/dev/null | head -n 1)"
  entries=$entries$(list_parents "$1")$nl$tree$nl
}
# Status 1 means that an entry has changed meanwhile, as a parent directory often does.
pack_entries() {
  printf '%s' "$entries" | awk 'sub(/^\//, "") && !seen[$0]++' | tr '\n' '\0' |
    tar -c -f - -C / --format=posix --acls --xattrs --selinux --dereference --hard-dereference --no-recursion --null -T -
  packed=$?
  [ "$packed" -le 1 ] || echo "tar exited with status $packed" >&2
}
op_read_files() {
  entries='' rest=$paths$nl
  while [ -n "$rest" ]; do
    [ -z "${rest%%"$nl"*}" ] || add_entries "${rest%%"$nl"*}"
    rest=${rest#*"$nl"}
  done
  { said=$({ pack_entries | head -c "$limit" | pute archive >&4; } 2>&1); } 4>&1
  case $said in *'tar exited with status'*) put tar_error "$(printf '%s\n' "$said" | awk '!/[Ww]arning/ { print; exit }')" ;; esac
}
