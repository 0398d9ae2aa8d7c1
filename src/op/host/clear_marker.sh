op_clear_marker() {
  find_marker
  [ -e "$marker" ] || return 0
  guarded
  [ ! -s "$marker" ] || ours || return 0
  ! anothers || return 0
  end_patience
  try rm -f "$marker"
  sync "$root"
}
