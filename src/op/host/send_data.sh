op_pack_data() {
  refusal_to_pack
  [ -z "$why" ] || fail refused "$why: nothing was sent"
  stopped_for_good sent
  size=$(packed_size)
  [ -n "$size" ] || fail refused "tar cannot pack $data: $(pack_to /dev/null 2>&1 | tail -n 3)"
  print_stream pack_to -
  stopped_for_good sent
}
take_in() {
  umask 077
  [ -d "$(dirname -- "$path")" ] || fail missing "the folder $(dirname -- "$path") is not there"
  set_part
  try rm -f -- "$part"
  said=$(set -C; decompress 2>&1 >"$part") || { part_done; fail disk-full "${said:-cannot write $part}"; }
}
let_go() { set_part; rm -f -- "$part"; part_done; }
keep_archive() {
  set_part
  [ "$(stat -c %s -- "$part" 2>/dev/null)" = "$size" ] || fail lost "only a part of it arrived"
  try chmod 600 -- "$part"
  try sync -- "$part"
  got=$(digest "$part")
  [ "$got" = "$sha256" ] || fail refused "what arrived has SHA-256 $got, what was sent $sha256"
  [ ! -e "$place" ] && [ ! -L "$place" ] || fail refused "$path already exists"
  try mv -n -T -- "$part" "$place"
  [ ! -e "$part" ] || fail refused "$path could not be named"
  try sync -- "${place%/*}/."
  part_done
  note_digest "$path" "$got"
  private_dir "$root/archives"
  printf '%s\n' "$path" >"$root/archives/$(printf '%s' "$path" | sha256sum | cut -c1-32)"
}
