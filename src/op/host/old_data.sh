used() {
  d=$1
  set --
  for e in "$d"/* "$d"/.[!.]* "$d"/..?*; do stays "$e" || set -- "$@" "$e"; done
  [ $# = 0 ] || du -skc -- "$@" 2>/dev/null | { while read -r k rest; do :; [ "$rest" != total ] || echo "$((k * 1024))"; done; }
}
op_old_data() {
  refusal_to_pack
  put refused "$why"
  is_a_place "$data" || return 0
  leaves "$data" || { [ -n "$log" ] && leaves "$log"; } || return 0
  put data_used "$(used "$data")"
  [ -z "$log" ] || put log_used "$(used "$log")"
  [ -z "$why" ] || return 0
  put holds yes
  put packed "$(packed_size)"
}
