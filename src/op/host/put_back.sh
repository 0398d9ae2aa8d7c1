op_put_back() {
  printf '%s\n' "$files" | while IFS= read -r path; do
    input=$keep/$(printf '%s' "$path" | tr / +)
    [ -f "$input" ] || continue
    like=$input mode= owner=
    (ends= keep= was=; op_write) || exit 1
  done
}
