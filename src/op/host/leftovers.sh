# The summaries of the newest 100 runs, one on each line. The names of runs sort by time.
run_summaries() {
  set -- "$root"/*/summary
  [ -e "$1" ] || return 0
  [ $# -le 100 ] || shift $(($# - 100))
  cut -b 1-65536 -- "$@" 2>/dev/null | tail -c 1048576 | pute summaries
}
# $1 is `any` to report every freeze, or `own` to report only one that a run has made.
all_leftovers() {
  op_leftovers
  op_read_marker
  run_summaries
  command=$freeze_check
  if [ -n "$command" ] && { [ "$1" = any ] || [ -e "$frozen" ]; }; then op_freeze_check; fi
  put complete yes
}
