op_put() {
  umask 077
  set_part
  had=
  if [ -f "$path" ] && [ "$(digest "$path")" = "$sha256" ]; then
    if [ "$place" = "$path" ]; then dress "$path"; return 0; fi
    # Mode and owner are not changed where another account could replace the file by a link: it is written again.
    [ -n "$mode$owner" ] || { part_done; return 0; }
    try cp -- "$path" "$part"
    had=yes
  fi
  [ -f "$part" ] || { part_done; fail missing "nothing has arrived for $path"; }
  got=$(digest "$part")
  [ "$got" = "$sha256" ] || { rm -f -- "$part"; part_done; fail refused "the file that arrived has SHA-256 $got, not $sha256"; }
  dress "$part"
  # What was there before the run is kept, also if the run replaces it more than once.
  [ ! -e "$place" ] || [ -n "$had" ] || [ -e "$place.before-$run" ] || try mv -T -- "$place" "$place.before-$run"
  # Files in our own folder are only for this run, and are sent again after a restart: they need not be synced to the disk.
  [ "$place" = "$path" ] || try sync -- "$part"
  try mv -f -T -- "$part" "$place"
  rm -f -- "$part.etcdops-sha256"
  part_done
  remember "$path" "$got"
}
