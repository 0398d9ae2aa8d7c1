op_thaw() {
  [ -e "$frozen" ] || return 0
  frozen_for_another || said=$(sh -c "$command" 2>&1 </dev/null) || fail refused "the command ended with status $?: $(printf '%s\n' "$said" | veil)"
  rm -f "$frozen"
  [ "$init" != systemd ] || systemctl stop "$reminder.timer" 2>/dev/null
  return 0
}
