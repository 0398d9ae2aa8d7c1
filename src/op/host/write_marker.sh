op_write_marker() {
  guarded
  if [ -s "$marker" ] && { ! ours || anothers; }; then pute held <"$marker"; fail refused "another run holds this host"; fi
  said=$( { cat >"$marker.new" && sync "$marker.new"; } 2>&1) || { rm -f "$marker.new"; fail disk-full "$said"; }
  # Its line feed is written last: a connection that breaks before looks like the end of the input.
  IFS= read -r said <"$marker.new" || { rm -f "$marker.new"; fail lost "only a part of the marker arrived"; }
  try mv -f -T "$marker.new" "$marker"
  sync "$root"
}
