# dd truncates the segment at $offset. Only preallocated zeros or a torn record follow there. The file keeps its owner, mode and label.
write_frames() {
  base64 -d <"$input" | dd of="$path" bs=65536 seek="$offset" oflag=seek_bytes,nofollow conv=nocreat,fsync status=none
}
op_append_wal() {
  [ -f "$path" ] || fail missing "the WAL segment $path was not found"
  [ "$(stat -c %s -- "$path")" -ge "$offset" ] || fail refused "$path has changed since it was read"
  try write_frames
}
