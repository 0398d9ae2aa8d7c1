# Finds the listeners with which plans test a peer port. Such a listener can outlive its plan by some seconds, or belong
# to another etcdops process.

# Prints the PID of each test listener whose port matches the pattern $1.
list_test_listeners() {
  grep -lx openssl /proc/[0-9]*/comm 2>/dev/null | while IFS=/ read -r _ _ listener _; do
    if tr '\0' '\n' 2>/dev/null <"/proc/$listener/environ" | grep -qx "etcdops_test_port=$1"; then
      echo "$listener"
    fi
  done
}

# Prints `socket:[INODE]` for each socket of a test listener, on one line.
list_test_sockets() {
  for listener in $(list_test_listeners '[0-9]*'); do
    find "/proc/$listener/fd" -maxdepth 1 -lname 'socket:*' -printf '%l ' 2>/dev/null
  done
}

# Waits for up to 5 s until port $1 has no test listener. Fails if it had none.
wait_for_test_listener() {
  listener=$(list_test_listeners "$1" | head -n 1)
  [ -n "$listener" ] || return 1

  polls=0
  while [ -d "/proc/$listener" ] && [ "$polls" -lt 50 ]; do
    polls=$((polls + 1))
    sleep 0.1
  done
}
