# The first dd cuts the segment at $offset, where only preallocated zeros or a torn record follow. Unlike truncate, it follows no link.
# The second needs notrunc: without it, dd empties the file if $offset is less than one block.
write_frames() {
  dd if=/dev/null of="$path" bs=1 seek="$offset" oflag=nofollow conv=nocreat status=none || return
  base64 -d <"$input" | dd of="$path" bs=65536 seek="$offset" oflag=seek_bytes,nofollow conv=nocreat,notrunc,fsync status=none
}
op_append_wal() {
  [ -f "$path" ] || fail missing "the WAL segment $path was not found"
  [ "$offset" -gt 0 ] || fail refused "$path has no valid record"
  [ "$(stat -c %s -- "$path")" -ge "$offset" ] || fail refused "$path has changed since it was read"
  try write_frames
}
