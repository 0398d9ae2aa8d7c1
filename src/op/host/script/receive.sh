# Stores the input next to $path. `op_put` verifies it and renames it into place.
# A transfer that fails leaves nothing, unless the next one writes there already.
begin_part() {
  [ ! -f "$part" ] || try rm -f -- "$part"
  [ -e "$part" ] || try touch -- "$part"
  inode=$(stat -c %i -- "$part")
}
# The receiver of a broken connection can outlive the start of the next attempt, which replaces the file.
is_own_part() { [ "$(stat -c %i -- "$part" 2>/dev/null)" = "$inode" ]; }
drop_part() {
  ! is_own_part || rm -f -- "$part"
  [ -e "$part" ] || part_done
}
# A compressed file is hashed while it arrives. For an uncompressed one on a fast link, `tee` would cost more than it saves.
# `digest` reuses the result only for a large file in $root.
should_hash_part() {
  [ "$codec" != identity ] && [ "$size" -ge 16777216 ] || return 1
  case $part in "$root"/*) ;; *) return 1 ;; esac
  { tee --output-error=exit && openssl dgst -sha256 -r; } </dev/null >/dev/null 2>&1
}
write_part() {
  if should_hash_part; then
    result=$({ decompress | tee --output-error=exit -- "$part" | openssl dgst -sha256 -r; } 2>&1)
    if printf '%s\n' "$result" | grep -v '^[0-9a-f]\{64\} '; then
      # If the file is complete despite a message, `op_put` reads it to compute the digest.
      [ "$(stat -c %s -- "$part")" = "$size" ]
    elif [ "${result%% *}" = "$sha256" ] && is_own_part; then
      remember "$part" "$sha256"
    fi
  else
    decompress >"$part"
  fi
}
receive() {
  [ -e "$path" ] && [ "$(digest "$path")" = "$sha256" ] && return 0
  umask 077
  set_part
  # The connection may have broken after the last byte of an earlier attempt.
  [ -f "$part" ] && [ "$(stat -c %s -- "$part")" = "$size" ] && [ "$(digest "$part")" = "$sha256" ] && return 0
  begin_part
  said=$(write_part 2>&1) || { drop_part; fail disk-full "${said:-cannot write $part}"; }
  [ "$(stat -c %s -- "$part")" = "$size" ] || { drop_part; fail lost "only a part of the file arrived"; }
}
