remove_copy() {
  printf '%s\n' "$paths" | grep -q -x -F -- "$1" || return 0
  ! is_in_use "$2" || fail refused "run $2, which left $1, is not over: it was not removed"
  ! is_needed "$1" "$2" || fail refused "an unfinished run needs $1: it was not removed"
  delete_copy "$1" "$2"
}
op_remove_copies() { each_copy remove_copy; }
