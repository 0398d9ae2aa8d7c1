# Filters for bulk transfers. $codec is zstd, gzip or identity.
compress() {
  case $codec in zstd) zstd -1 -c -q ;; gzip) gzip -1 -c ;; *) cat ;; esac
}
decompress() {
  case $codec in zstd) zstd -d -c -q --no-sparse ;; gzip) gzip -d -c ;; *) cat ;; esac
}
# Reports the tools that work. An installed one may lack a library or an option.
list_codecs() {
  for codec in zstd gzip; do
    [ "$({ echo x | compress | decompress; } 2>/dev/null)" != x ] || put codec "$codec"
  done
}
# Runs a command and compresses its output. The length is not known in advance, so $boundary marks the end. Fails if the command does.
print_compressed() {
  if [ "$codec" = identity ]; then
    "$@"; status=$?
  else
    { status=$({ { "$@"; echo $? >&4; } | compress >&3; } 4>&1); } 3>&1
  fi
  printf '%s\n' "$boundary"
  return "${status:-1}"
}
# Sends the output of a command as a stream of $size bytes.
print_stream() {
  printf 'stream:%s %s\n' "$size" "$boundary"
  { said=$(print_compressed "$@" 2>&1 >&3); } 3>&1 || fail refused "${said:-$1 failed}"
}
