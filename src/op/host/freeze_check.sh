# A freeze that only another cluster has made is not ours.
op_freeze_check() {
  if ! sh -c "$command" >/dev/null 2>&1 </dev/null; then put frozen no
  elif [ ! -e "$frozen" ] && frozen_for_another; then put frozen no
  else put frozen yes; fi
}
