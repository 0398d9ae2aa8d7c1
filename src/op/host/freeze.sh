op_freeze() {
  standing=no
  [ -z "$check" ] || ! sh -c "$check" >/dev/null 2>&1 </dev/null || standing=yes
  if [ -e "$frozen" ]; then
    if [ -z "$check" ] || [ "$standing" = yes ]; then remind; return; fi
  elif [ "$standing" = yes ] && ! frozen_for_another; then
    return 0
  fi
  private_dir "$root"
  printf '%s\n' "$run" >"$frozen" || fail disk-full "cannot write $frozen"
  [ "$standing" = yes ] || said=$(sh -c "$command" 2>&1 </dev/null) || { code=$?; rm -f "$frozen"; fail refused "the command ended with status $code: $(printf '%s\n' "$said" | veil)"; }
  remind
}
# Warns that the host has been frozen for too long. It does not thaw it: a fenced etcd would start again.
remind() {
  [ -n "$after" ] && [ "$init" = systemd ] && [ "$(id -u)" = 0 ] || return 0
  ! systemctl -q is-active "$reminder.timer" || return 0
  text="etcdops: configuration management of $(uname -n) is still frozen by run $run, for longer than the ${after} s that it meant to; etcdops resume $run, or etcdops runs abandon $run"
  start_timer "$reminder" "$after" --on-unit-active=1h /bin/sh -c 'if [ -e "$1" ]; then logger -p user.crit -t etcdops -- "$2"; wall "$2" 2>/dev/null; else systemctl stop "$3.timer"; fi' sh "$frozen" "$text" "$reminder"
}
