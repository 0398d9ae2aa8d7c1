op_run_look() {
  t=$(mktemp -d) || fail disk-full "no temporary folder"
  trap 'rm -rf "$t"' EXIT
  cd /
  as_asked sh -c "$command" </dev/null >"$t/out" 2>"$t/err"
  put code $?
  head -c 1048576 "$t/out" | pute stdout
  tail -c 65536 "$t/err" | pute stderr
}
