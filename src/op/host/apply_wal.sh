# shellcheck shell=sh disable=SC2154
# Unpacks the data directory on the input, runs etcd on it until it exits, and streams its database back.
# All files in $scratch belong to etcd's account, so root never opens them.
op_apply_wal() {
  find_binary </dev/null
  [ "${binary##*/}" = etcd ] || fail unsupported "the service does not start an etcd binary of the host"
  started=$binary
  binary=$(find_executable "$started" </dev/null)
  [ -n "$binary" ] || fail unsupported "$started is a script, and names no etcd binary"
  export ETCD_UNSUPPORTED_ARCH=arm64
  [ -z "$version" ] || fits "$(installed </dev/null)" || fail unsupported "$binary is not etcd $version"

  umask 077
  trap 'exit 1' HUP INT PIPE TERM
  enter_scratch </dev/null
  try as_etcd mkdir data
  decompress | as_etcd tar -xm -C data 2>/dev/null || fail refused "cannot unpack the data in $scratch"
  printf '%s' "$settings" | as_etcd tee etcd.yaml >/dev/null 2>&1 || fail refused "cannot write $scratch/etcd.yaml"

  # The exit code says nothing. etcdops checks in the database that the last entry was applied.
  start_temporary_etcd </dev/null
  supervise </dev/null
  wait

  # shellcheck disable=SC2034  # print_stream reads it
  size=$(as_etcd stat -c %s data/member/snap/db) || fail refused "etcd has left no database"
  print_stream as_etcd cat data/member/snap/db
  put log "$(cat "$own/log")"
}

# A full disk would stop a member that runs here.
enter_scratch() {
  for parent in /var/tmp "$data"; do
    [ "$(measure_scratch "$parent")" -ge "$needed" ] || continue
    scratch=$(as_etcd mktemp -d "$parent/etcdops-replay.XXXXXXXX" 2>/dev/null) || continue
    at_end remove_scratch
    cd -P "$scratch" || exit 1
    return
  done
  fail disk-full "etcd's account cannot write $((needed >> 20)) MiB to /var/tmp or to the data directory"
}
remove_scratch() { cd / && as_etcd rm -rf -- "$scratch"; }

# `timeout` leads the process group $group.
start_temporary_etcd() {
  own=$(new_scratch) || fail refused "cannot create a temporary directory"
  at_end remove_log
  try mkfifo "$own/output"
  tail -n 200 <"$own/output" >"$own/log" 2>&1 &

  exec_as_etcd timeout -s KILL "$seconds" env -i ETCD_UNSUPPORTED_ARCH=arm64 "$binary" --config-file=etcd.yaml \
    >"$own/output" 2>&1 &
  group=$!
  at_end kill_temporary_etcd
}
remove_log() { rm -rf -- "$own"; }
kill_temporary_etcd() {
  [ -n "$group" ] || return 0
  kill -s KILL -- "-$group" "$group" 2>/dev/null
  wait "$group" 2>/dev/null
}

# Waits for etcd to exit. Fails unless it opens the copy first, and exits if the connection is lost.
supervise() {
  opened=
  ticks=0
  while kill -0 "$group" 2>/dev/null; do
    [ -n "$opened" ] || check_database
    ticks=$((ticks + 1))
    # The input has ended, so only a failed write shows that etcdops is gone.
    [ $((ticks % 5)) != 0 ] || echo || exit 1
    sleep 0.05
  done
  group=
}

check_database() {
  processes=$(grep -sl ") . [0-9]* $group " /proc/[0-9]*/stat | cut -d/ -f3)
  for process in $processes; do
    opened=$opened$(find "/proc/$process/fd" -lname '*/member/snap/db' -printf %l -quit 2>/dev/null)
  done

  case $opened in
    "$PWD"/*) ;;
    '') [ "$ticks" -lt 400 ] || fail refused "$binary has not opened the temporary data directory, and was killed" ;;
    *) fail refused "$binary has opened $opened instead of the temporary data directory, and was killed" ;;
  esac
}
