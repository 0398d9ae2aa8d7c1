# shellcheck shell=sh disable=SC2154
# Unpacks the data directory on the input, runs etcd on it until it exits, and streams its database back.
# All files belong to etcd's account, so root never opens them.
op_apply_wal() {
  find_binary </dev/null
  [ "${binary##*/}" = etcd ] || fail unsupported "the service does not start an etcd binary of the host"
  export ETCD_UNSUPPORTED_ARCH=arm64
  [ -z "$version" ] || fits "$(installed </dev/null)" || fail unsupported "$binary is not etcd $version"

  # A full disk would stop a member that runs here.
  available=$(df -Pk /var/tmp | awk 'NR == 2 { print $4 }')
  [ "${available:-0}" -ge "$needed" ] || fail disk-full "/var/tmp has less than $((needed / 1024)) MiB available"

  umask 077
  scratch=$(as_etcd mktemp -d /var/tmp/etcdops-replay.XXXXXXXX) || fail refused "cannot create a directory in /var/tmp"
  at_end remove_scratch
  trap 'exit 1' HUP INT PIPE TERM
  cd "$scratch" || exit 1
  try as_etcd mkdir data
  decompress | as_etcd tar -xm -C data 2>/dev/null || fail refused "cannot unpack the data in $scratch"

  # The exit code says nothing. etcdops checks in the database that the last entry was applied.
  # shellcheck disable=SC2086  # one word for each flag
  log=$(as_etcd timeout -s KILL "$seconds" env -i ETCD_UNSUPPORTED_ARCH=arm64 "$binary" $flags 2>&1 </dev/null | tail -n 200)

  # shellcheck disable=SC2034  # print_stream reads it
  size=$(as_etcd stat -c %s data/member/snap/db) || fail refused "etcd has left no database"
  print_stream as_etcd cat data/member/snap/db
  put log "$log"
}
remove_scratch() { cd / && as_etcd rm -rf -- "$scratch"; }
