# Cutting the segment at $offset drops a torn record. etcd preallocates only up to the size that it finds, so that is restored.
write_frames() {
  truncate -s "$offset" /proc/self/fd/6 || return
  fallocate -l "$segment_size" /proc/self/fd/6 2>/dev/null || truncate -s "$segment_size" /proc/self/fd/6 || return
  base64 -d <"$input" | dd of=/proc/self/fd/6 bs=65536 seek="$offset" oflag=seek_bytes conv=notrunc,fsync status=none
}
# The segment is still the last one, and only zeros or the known torn record follow $offset.
ends_as_read() {
  for last_segment in /proc/self/fd/5/*.wal; do :; done
  [ "${last_segment##*/}" = "$segment" ] && [ "$segment_size" -ge "$offset" ] || return
  [ "$torn" = true ] || [ "$(tail -c "+$((offset + 1))" /proc/self/fd/6 2>/dev/null | head -c 8 | tr -d '\0' | wc -c)" -eq 0 ]
}
op_append_wal() {
  stopped_for_good changed
  open_in_place "$log" "$segment"
  [ "$offset" -gt 0 ] || fail refused "$log/$segment has no valid record"
  segment_size=$(stat -L -c %s /proc/self/fd/6)
  ends_as_read || fail refused "$log/$segment has changed since it was read: nothing was changed"
  try write_frames
}
