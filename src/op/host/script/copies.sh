# Copies of etcd's data that runs left on the host, and programs.
run_of() { r=${1##*.etcdops-}; r=${r%%.*}; case $r in 20[0-9][0-9]-*) printf '%s' "$r" ;; esac; }
# A run that has not ended has a marker, of any cluster. Copies without a known run may belong to any run.
is_in_use() { cat "$root"/*.run 2>/dev/null | grep -q -F "\"run\":\"$1"; }
# Whether an unfinished run may still read the copy $1 of run $2. A built-in runbook never reads the data that it has moved aside, but
# it may put back that of an earlier run.
is_needed() {
  for active in $(sed -n 's/.*"run":"\([^"]*\)".*/\1/p' "$root"/*.run 2>/dev/null); do
    [ -n "$2" ] || return 0
    if [ "$active" = "$2" ]; then
      case $1 in *.old) ;; *) return 0 ;; esac
      grep -q -F '"origin":{"kind":"built-in"}' -- "$root/$active/journal" 2>/dev/null || return 0
    elif grep -q -F -e "\"$1\"" -- "$root/$active/journal" 2>/dev/null; then
      return 0
    fi
  done
  return 1
}
has_no_files() { [ -d "$1" ] && first_file=$(find "$1" ! -type d -print -quit 2>/dev/null) && [ -z "$first_file" ]; }
# For the functions that `each_copy` calls.
delete_copy() {
  refuse_if_open "$1" "it was not removed"
  enter 5 "$(dirname -- "$1")"
  try rm -rf --one-file-system -- "/proc/self/fd/5/$(basename -- "$1")"
  case $1 in
    "$root"/*) rm -f -- "$1.etcdops-sha256" ;;
    */.etcdops-* | *.tar) rm -f -- "$note" ;;
  esac
  ! command -v logger >/dev/null || logger -t etcdops -- "removed $1, left by run ${2:-unknown}, for ${login:-root}"
}
# A name alone proves nothing. Every run that changes a host creates its own directory in $root first.
was_left_by_run() {
  named_run=$(run_of "$1")
  [ -n "$named_run" ] && [ -d "$root/$named_run" ]
}
# Calls $1 with each copy and its run.
each_copy() {
  find_trusted_accounts "$user" "$data"
  for d in "$data" "$log"; do
    [ -n "$d" ] || continue
    for c in "$d".etcdops-* "$d"/*.etcdops-*; do
      was_left_by_run "$c" || continue
      case $c in *.old | *.new | *.unproved) [ -L "$c" ] || [ ! -d "$c" ] || [ -n "$(foreign_owner "$c")" ] || "$1" "$c" "$(run_of "$c")" ;; esac
    done
  done
  for c in "$root"/*/files/*; do
    r=${c#"$root"/}
    case $c in *.etcdops-sha256) ;; *) [ ! -f "$c" ] || "$1" "$c" "${r%%/*}" ;; esac
  done
  for c in "$root"/*/programs-before-*; do
    r=${c#"$root"/}
    [ ! -d "$c" ] || "$1" "$c" "${r%%/*}"
  done
  # Old data of other hosts; the names of its archives end with their run.
  for note in "$root"/archives/*; do
    [ -s "$note" ] || continue
    IFS= read -r c <"$note"
    r=${c%.tar}
    [ -L "$c" ] || [ ! -f "$c" ] || [ -n "$(foreign_owner "$c")" ] || "$1" "$c" "${r#"${r%????????????????????}"}"
  done
  for note in "$root"/rooms/*; do
    [ -s "$note" ] || continue
    { read -r room; read -r place; } <"$note"
    [ ! -d "${place%/*}/$room" ] || "$1" "${place%/*}/$room" "$(run_of "$place")"
  done
}
