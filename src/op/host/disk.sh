op_disk() {
  find_nearest "$path"
  try df -P -B1 -- "$p"
  put disk "$said"
  put device "$(stat -L -c %d -- "$p" 2>/dev/null)"
}
