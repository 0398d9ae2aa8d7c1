# A copy of the data directory of a stopped member: one archive, which gets its name when it is whole.
still_stopped() {
  case $(run_state) in
    active* | activating* | reloading*) fail refused "etcd runs: a copy of it would be torn" ;;
    unknown*) fail refused "cannot verify that etcd is stopped: systemd or the container engine does not respond" ;;
  esac
}
# The timer that starts etcd again counts from the end of the copy, however long that takes, even if no other process is left to start it.
keep_stopped() {
  keeper=
  again_armed || return 0
  renew_again
  while sleep 20; do renew_again; done </dev/null >/dev/null 2>&1 &
  keeper=$!
}
let_start() { [ -z "$keeper" ] || { kill "$keeper" 2>/dev/null; keeper=; renew_again; }; }
op_cold_copy() {
  case $to in "$root"/*) ;; *) fail refused "$to is not in $root" ;; esac
  [ ! -e "$to" ] || return 0
  [ -d "$data" ] || fail missing "$data is not there"
  still_stopped
  before=$(run_state) begun=$(date +%s)
  umask 077
  private_dir "$root"
  try mkdir -p -- "$(dirname -- "$to")"
  part=$to.part
  keep_stopped
  trap 'rm -rf -- "$part" "$part.v2"; let_start' EXIT
  rm -rf -- "$part" "$part.v2"
  # Only the member's own files: only those were measured before etcd was stopped, and a data directory may contain much else.
  try tar -C "$data" --no-recursion -cf "$part" .
  # Stored as a directory even if `member` is a symbolic link. A broken member may lack any part.
  [ ! -d "$data/member" ] || try tar -C "$data/member" --no-recursion --transform='s,^[.],./member,' -rf "$part" .
  [ ! -e "$data/member/snap" ] || try tar -C "$data" -rf "$part" ./member/snap
  # Without the 64 MB of zeros that etcd keeps ready for the next segment of its log, and creates again.
  set --
  for f in "${log:-$data/member/wal}"/*.wal; do [ ! -e "$f" ] || set -- "$@" "./${f##*/}"; done
  [ $# = 0 ] || try tar -C "${log:-$data/member/wal}" --no-recursion --transform='s,^[.],./member/wal,' -rf "$part" . "$@"
  # etcdctl would create a missing database.
  if [ -n "$etcdctl" ] && [ -s "$data/member/snap/db" ]; then
    set -- backup --data-dir "$data" --backup-dir "$part.v2" --with-v3
    [ -z "$log" ] || set -- "$@" --wal-dir "$log"
    # It fails on damaged data. The data directory itself also has the v2 keys.
    if env ETCDCTL_API=2 "$etcdctl" "$@" >/dev/null 2>&1; then
      try tar -C "$part.v2" --transform='s,^[.],./v2,' -rf "$part" .
    fi
  fi
  still_stopped
  [ "$(run_state)" = "$before" ] || fail refused "etcd was started while it was copied: the copy may be torn"
  # The copy has what was written until then, however long it took.
  try touch -d "@$begun" -- "$part"
  # Its digest is computed while it is synced to the disk.
  sync -- "$part" & writes=$!
  got=$(digest "$part")
  wait $writes || try sync -- "$part"
  try mv -T -- "$part" "$to"
  remember "$to" "$got"
  sync -- "$(dirname -- "$to")"
}
