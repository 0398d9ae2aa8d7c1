# shellcheck shell=sh disable=SC2154
# Runs the binary $1 without privileges. It is executed through a descriptor, because only root can enter its directory.
run_unprivileged() (
  if [ "$(id -u)" != 0 ]; then
    exec "$@"
  fi
  exec 4<"$1"
  shift
  cd / || exit 1
  if command -v setpriv >/dev/null; then
    exec setpriv --reuid=65534 --regid=65534 --clear-groups --no-new-privs /proc/self/fd/4 "$@"
  fi
  exec chroot --userspec=65534:65534 --groups=65534 / /proc/self/fd/4 "$@"
)
op_check_sent() {
  make_runnable "$path" || { put report "$cannot_run"; return; }
  probe_flags "$flags" run_unprivileged "$runnable" | pute report
}
op_check_installed() {
  find_binary
  if [ "${binary##*/}" = etcd ]; then
    probe_flags "$flags" as_etcd "$binary" | pute report
  else
    put report "the service does not start an etcd binary of the host"
  fi
}
op_check_in_use() {
  find_binary
  if [ "${pid:-0}" != 0 ] && [ "$(readlink "/proc/$pid/ns/pid")" != "$(readlink /proc/self/ns/pid)" ]; then
    probe_flags "$flags" run_confined "$pid" "$(readlink "/proc/$pid/exe")" | pute report
  else
    op_check_installed
  fi
}
