# Once it is proved that the other host has everything, an interrupted deletion continues.
op_delete_data() {
  [ -n "$run" ] || fail unsupported "data is deleted by a run alone"
  refusal
  proved=$root/$run/old-data.$sha256
  [ -z "$why" ] || [ -e "$proved" ] || fail refused "$why: nothing was deleted"
  for d in "$data" ${log:+"$log"}; do is_a_place "$d" || fail refused "$d is not a data directory: nothing was deleted"; done
  stopped_for_good deleted
  if [ ! -e "$proved" ]; then
    now=$(pack_to - 2>/dev/null | sha256sum | cut -d' ' -f1)
    [ "$now" = "$sha256" ] || fail refused "$data is not any more what was sent: nothing was deleted"
    private_dir "${proved%/*}"
    try touch -- "$proved"
    try sync -- "$proved" "${proved%/*}"
    stopped_for_good deleted
  fi
  for d in "$data" ${log:+"$log"}; do
    [ -d "$d" ] || continue
    enter 5 "$d"
    for e in /proc/self/fd/5/* /proc/self/fd/5/.[!.]* /proc/self/fd/5/..?*; do stays "$e" || try rm -rf --one-file-system -- "$e"; done
    sync -- /proc/self/fd/5/.
  done
}
