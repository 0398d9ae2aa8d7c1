# Delayed actions on hosts with systemd.
ours=/run/etcdops/$unit
again_unit() { printf 'etcdops-start-again-%s' "$(printf '%s' "$unit" | tr -c 'A-Za-z0-9\n' _)"; }
# Checks for the file that systemd has while the timer is armed. Usually there is none, and then no program has to be started.
again_armed() {
  for f in /run/systemd/transient/etcdops-start-again-*.timer; do
    [ ! -e "$f" ] || [ "${f##*/}" != "$(again_unit).timer" ] || return 0
  done
  return 1
}
disarm_again() { systemctl stop "$(again_unit).timer" 2>/dev/null; return 0; }
# The last line of the script has the uptime from which its delay counts. Until the delay is over, the script exits and the timer runs it again.
stamp_again() { read -r uptime _ </proc/uptime && echo "#${uptime%.*}"; }
# The restart renews a timer that an earlier release has armed.
renew_again() { { stamp_again >>"$ours/start-again.sh"; systemctl restart "$(again_unit).timer"; } 2>/dev/null; return 0; }
print_again_script() {
  echo 'stamp=$(tail -n 1 "$0"); read -r uptime _ </proc/uptime'
  echo '[ $((${uptime%.*} - ${stamp#?})) -ge '"$again"' ] || exit 0'
  printf '%s\n' "systemctl stop $(again_unit).timer" "judged=$(settings_digest)" "$start_script" 'end_patience timer'
  stamp_again
}
# Arms the start after a temporary stop. It is armed before the stop, so that etcd starts again even if the bastion is lost. It replaces the timer of
# an earlier stop.
arm_again() {
  disarm_again
  [ "$again" != 0 ] || return 0
  try mkdir -p "$ours"
  systemctl stop "$(again_unit).service" 2>/dev/null
  print_again_script >"$ours/start-again.sh" || fail disk-full "cannot write $ours/start-again.sh"
  start_timer "$(again_unit)" "$again" --on-unit-inactive=5s /bin/sh "$ours/start-again.sh"
}
left_behind() {
  for f in "$ours"/*.settings; do [ ! -e "$f" ] || { f=${f##*/}; put override "${f%.settings}"; }; done
  for f in "$ours"/*.lease; do [ ! -e "$f" ] || { v=$(cat "$f"); f=${f##*/}; put lease "${f%.lease} $v"; }; done
}
lease_unit() { printf 'etcdops-lease-%s-%s' "$(printf '%s' "$unit" | tr -c 'A-Za-z0-9\n' _)" "$name"; }
op_arm_lease() {
  command -v curl >/dev/null || command -v "$instead" >/dev/null || fail unsupported "this host has neither curl nor $instead"
  see_keys
  try mkdir -p "$ours"
  lease=$(lease_unit)
  systemctl stop "$lease.timer" "$lease.service" 2>/dev/null
  ( umask 077; { echo "systemctl stop $lease.timer"; lease_text; } >"$ours/$name.lease.sh" ) || fail disk-full "cannot write $ours/$name.lease.sh"
  date -u -d "@$(( $(date +%s) + after ))" +%Y-%m-%dT%H:%M:%SZ >"$ours/$name.lease"
  start_timer "$lease" "$after" -p KillMode=process /bin/sh "$ours/$name.lease.sh"
}
op_disarm_lease() {
  lease=$(lease_unit)
  systemctl stop "$lease.timer" 2>/dev/null
  systemctl stop "$lease.service" 2>/dev/null
  systemctl reset-failed "$lease.service" 2>/dev/null
  try rm -f "$ours/$name.lease" "$ours/$name.lease.sh"
}
