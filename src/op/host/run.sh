# The output of the command is stored on this host, without the values of the variables that $veiled names.
op_run_secretly() {
  cd /
  exec 5>&1
  code=$({ { { as_asked sh -c "$command" 3>&- 4>&- 5>&-; echo $? >&4; } 2>&1 >&3 3>&- 5>&- | veil >&2 3>&- 4>&- 5>&-; } 3>&1 | veil >&5 4>&-; } 4>&1)
  exit "$code"
}
