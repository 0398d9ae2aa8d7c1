# Written in place, which saves a process for each record. A reader that finds it empty has the other hosts.
write_summary() { printf '%s\n' "$summary" >"$root/$run/summary"; }
# Whether file $2 begins with file $1, and is longer.
is_prefix() { n=$(wc -c <"$1"); [ "$n" -lt "$(wc -c <"$2")" ] && [ "$(head -c "$n" "$2" | sha256sum)" = "$(sha256sum <"$1")" ]; }
op_append_journal() {
  guarded
  if anothers; then pute held <"$marker"; fail refused "another process has taken this host over"; fi
  [ "$held" = no ] || [ -s "$marker" ] || fail refused "the run's marker is gone"
  private_dir "$root/$run"
  IFS= read -r summary || fail lost "only a part of the records arrived"
  have=0
  if [ -s "$journal" ]; then have=$(wc -l <"$journal"); else create_file "$journal"; sync "$root/$run" "$root"; fi
  if [ "$have" = $((from - 1)) ] && { [ ! -s "$journal" ] || [ -z "$(tail -c1 "$journal")" ]; }; then
    said=$( { cat >>"$journal" && write_summary && sync "$journal" "$root/$run/summary"; } 2>&1) || fail disk-full "$said"
  else
    [ "$have" -ge $((from - 1)) ] || fail refused "the copy of the journal ends at record $have, before $from"
    said=$( { { head -n $((from - 1)) "$journal" 2>/dev/null; cat; } >"$journal.new"; } 2>&1) || fail disk-full "$said"
    # A request that the network has delayed must not remove the records of a later one.
    if [ "$held" = yes ] && is_prefix "$journal.new" "$journal"; then rm -f "$journal.new"; try sync "$journal"; return 0; fi
    said=$( { write_summary && sync "$journal.new" "$root/$run/summary"; } 2>&1) || fail disk-full "$said"
    try mv -f -T "$journal.new" "$journal"
  fi
}
