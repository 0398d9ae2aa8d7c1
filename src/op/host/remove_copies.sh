remove_copy() {
  printf '%s\n' "$paths" | grep -q -x -F -- "$1" || return 0
  ! is_in_use "$2" || fail refused "run $2, which left $1, is not over: it was not removed"
  refuse_if_open "$1" "it was not removed"
  enter 5 "$(dirname -- "$1")"
  try rm -rf --one-file-system -- "/proc/self/fd/5/$(basename -- "$1")"
  case $1 in
    "$root"/*) rm -f -- "$1.etcdops-sha256" ;;
    */.etcdops-* | *.tar) rm -f -- "$note" ;;
  esac
  ! command -v logger >/dev/null || logger -t etcdops -- "removed $1, left by run ${2:-unknown}, for ${login:-root}"
}
op_remove_copies() { each_copy remove_copy; }
