# The command may only have requested the change.
has_thawed() {
  [ -n "$check" ] || return 0
  for pause in 0 1 2; do
    sleep "$pause"
    sh -c "$check" >/dev/null 2>&1 </dev/null || return 0
  done
  return 1
}
op_thaw() {
  [ -e "$frozen" ] || return 0
  frozen_for_another || said=$(sh -c "$command" 2>&1 </dev/null) || fail refused "the command ended with status $?: $(printf '%s\n' "$said" | veil)"
  frozen_for_another || has_thawed || fail refused "the command succeeded, but the check still reports a freeze"
  rm -f "$frozen"
  [ "$init" != systemd ] || systemctl stop "$reminder.timer" 2>/dev/null
  return 0
}
