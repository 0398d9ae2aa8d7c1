#!/bin/bash
# Shared by the `make` script of each release, whose argument is the binary of that release.
# Everything runs as ops@bastion in /home/ops, in a mount namespace of its own, so that no file names this machine.
binary=$(realpath "$1")
here=$(realpath "$(dirname "$0")")
cd "$here/../../.." || exit
name=${LAB:-released}
home=$(mktemp -d)
state=$home/.local/state/etcdops
inventory=$home/.config/etcdops/etcdops.yaml
lab_files=${ETCDOPS_LABS:-/run/etcdops-labs}/$name

lab() { tests/lab/lab "$1" --name "$name" "${@:2}"; }
pack() { tar --owner=0 --group=0 --sort=name "$@" | gzip -9n; }
# shellcheck disable=SC2016  # the inner shell expands it
as_ops='hostname bastion; mount --bind "$1/machine-id" /etc/machine-id; mount -t tmpfs none /home; mkdir /home/ops
mount --bind "$1" /home/ops; cd /home/ops
exec env -i PATH=/home/ops/bin:/usr/bin:/bin HOME=/home/ops USER=ops LANG=C.UTF-8 etcdops "${@:2}"'
etcdops() { lab bastion unshare --uts --mount bash -c "$as_ops" - "$home" "$@"; }

# Runs a command until it succeeds, for at most two minutes.
await() {
  local deadline=$((SECONDS + 120))
  until "$@"; do
    [ "$SECONDS" -lt "$deadline" ] || return 1
    sleep 0.2
  done
}

# Every command with its arguments, one per line. Global flags are listed once.
list_commands() {
  local help children arguments flags child
  help=$("$binary" help "$@")
  children=$(sed -n '/^Commands:/,/^$/p' <<<"$help")
  if [ $# = 0 ]; then
    children=$(grep -v '^  help ' <<<"$help")
    help=$("$binary" help flags)
  fi
  arguments=$(sed -nE '/^Arguments:/,/^$/s/^  ([<[][^ ]+).*/\1/p' <<<"$help")
  flags=$(sed -nE '/^Examples:/q; s/^  (-[a-zA-Z], |    )?(--[a-z0-9-]+)(\.\.\.)?( \[?<[^ ]+|\[=<[^ ]+)?( .*)?$/\1\2\4/p' <<<"$help" |
    sed -E 's/^ +//; s/, /|/; s/ ?\[?=?<.*/=VALUE/')
  # shellcheck disable=SC2086  # one word each
  (set -f && echo etcdops "$@" $arguments $flags)
  while read -r child; do
    list_commands "$@" "$child"
  done < <(sed -nE 's/^  ([a-z][a-z-]*) .*/\1/p' <<<"$children")
}

# Starts the cluster and sets up the home directory.
boot() {
  trap 'lab down; rm -rf "$home"' EXIT
  lab up --members 3 --etcd 3.5.35 --set ETCD_INITIAL_CLUSTER_TOKEN=released
  lab etcdctl put kept yes
  mkdir -p "$home"/{bin,.config/etcdops,.aws,storage/etcd-backups}
  install "$binary" "$home/bin/etcdops"
  cp -r "$lab_files/ssh" "$home/ssh"
  sed -i "s#$lab_files/#/home/ops/#" "$home/ssh/config"
  cp "$here/notice.yaml" "$home"
  echo 0123456789abcdef0123456789abcdef >"$home/machine-id"
  freeze='freeze: {on: touch /run/frozen, off: rm -f /run/frozen, check: test -e /run/frozen}'
  sed "s#$lab_files/#/home/ops/#; s#^    hosts:#    $freeze\n&#" "$lab_files/etcdops.yaml" >"$home/plain.yaml"
  cp "$home/plain.yaml" "$inventory"
}

# etcd-2, the second of three hosts, never finds the file that it waits for. The run is killed there.
kill_a_run() {
  lab exec etcd-1 touch /run/read
  etcdops run ./notice.yaml --yes &
  run=$!
  started='"call-started":{"step":"each\[etcd-2\]/frozen/read"'
  await grep -rqs "$started" "$state/runs"
  journal=$(grep -rl "$started" "$state/runs")
  await lab exec etcd-2 grep -rqs "$started" /var/lib/etcdops
  kill -9 "$(sed -n '1s/.*"pid":\([0-9]*\),.*/\1/p' "$journal")"
  wait "$run" || true
  save_run "$here"
}

# Saves $journal and the files on the hosts in the directory $1.
save_run() {
  cat "$journal" >"$1/journal.jsonl"
  rm -rf "$home/hosts"
  for host in etcd-1 etcd-2 etcd-3; do
    mkdir -p "$home/hosts/$host"
    lab exec "$host" tar -C /var/lib/etcdops -c . | tar -C "$home/hosts/$host" -x
  done
  # The hosts' copies of the journal are the same as journal.jsonl.
  pack -C "$home/hosts" --exclude=journal -c . >"$1/hosts.tar.gz"
}

# A history snapshot, an undo record, and a saved plan with its list of keys. `lab_with_keys` repeats these writes.
restore_keys() {
  lab etcdctl put /app/a one
  lab etcdctl put /app/b two
  lab etcdctl del /app/a
  etcdops history
  snapshot=$(basename "$state"/backups/lab/*-history)
  etcdops restore-keys --prefix /app/a --revision 4 --from "$snapshot" --yes
  basename "$state"/runs/2* >"$here/restored.txt"
  lab etcdctl del /app/b
  etcdops restore-keys --prefix /app/b --from "$snapshot" --plan-out keys.plan
  cat "$home/keys.plan" >"$here/keys.plan.json"
}

# Saves the plans, a killed run and the state directory, and then finishes that run. Sets $backup.
record_plans_and_state() {
  restore_keys
  etcdops backup --yes
  backup=$(basename "$state"/backups/lab/*-snapshot)
  etcdops health
  etcdops replace-member etcd-3 --plan-out replace.plan
  cat "$home/replace.plan" >"$here/replace.plan.json"
  etcdops recover --from-backup "$backup" --plan-out recover.plan
  cat "$home/recover.plan" >"$here/recover.plan.json"

  kill_a_run
  killed=$(basename "$(dirname "$journal")")
  pack -C "$state" --exclude="./runs/$killed" -c . >"$here/state.tar.gz"

  lab exec etcd-2 touch /run/read
  lab exec etcd-3 touch /run/read
  etcdops resume "$killed" --yes
}

# Saves a run of inspect.yaml that waits at its manual step, and then finishes that run.
pause_a_run() {
  cp "$here/inspect.yaml" "$home"
  etcdops run ./inspect.yaml --set host=etcd-2 --yes </dev/null || [ $? = 5 ]
  journal=$(grep -rl '"step":"frozen/inspect"' "$state"/runs/2*)
  mkdir -p "$here/paused"
  save_run "$here/paused"
  etcdops resume "$(basename "$(dirname "$journal")")" --acknowledge frozen/inspect --yes
}

# A restore that has built the new data directories, and is killed while it waits for the clients to stop.
kill_a_recovery() {
  sed -i "s#^    hosts:#    $(cat "$here/clients.yaml")\n&#" "$inventory"
  etcdops recover --from-backup "$1" --yes &
  run=$!
  await test -e "$home/stopping"
  journal=$(grep -rl '"runbook":"recover-from-backup"' "$state"/runs/2*)
  kill -9 "$(sed -n '1s/.*"pid":\([0-9]*\),.*/\1/p' "$journal")"
  touch "$home/stopped"
  wait "$run" || true

  for host in etcd-1 etcd-2 etcd-3; do
    mkdir -p "$home/recovery/$host"
    lab exec "$host" sh -c 'cd /var/lib && tar -c etcdops etcd/*.etcdops-*' | tar -C "$home/recovery/$host" -x
  done
  find "$home/recovery" -name '*.wal' -exec fallocate --dig-holes {} \;
  cp "$journal" "$home/recovery"
  pack -C "$home/recovery" --sparse --exclude=journal -c . >"$here/recovery.tar.gz"
}
