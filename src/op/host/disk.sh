op_disk() {
  try df -P -B1 -- "$(nearest "$path")"
  put disk "$said"
  put device "$(stat -L -c %d -- "$(nearest "$path")" 2>/dev/null)"
}
