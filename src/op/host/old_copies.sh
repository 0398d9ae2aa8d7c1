# No data begins as programs do.
is_program() {
  case $1 in "$root"/*/programs-before-*) return 0 ;; esac
  [ -f "$1" ] && [ "$(head -c 4 -- "$1" | od -An -tx1)" = ' 7f 45 4c 46' ]
}
name_copy() {
  busy=no; ! is_in_use "$2" || busy=yes
  needed=no; ! is_needed "$1" "$2" || needed=yes busy=yes
  empty=no; ! has_no_files "$1" || empty=yes
  made_of=- program=no
  if is_program "$1"; then
    program=yes
  elif [ -f "$1" ]; then
    [ "$whole" = no ] || made_of=$(digest "$1")
  else
    proof=$root/restored/$(printf '%s' "$1" | sha256sum | cut -c1-32)
    [ ! -s "$proof" ] || read -r made_of rest <"$proof"
  fi
  dead_end=no
  ! grep -q -F -e '"runbook":"recover-put-back"' -e '"purpose":"old-history-' -- "$root/$2/journal" 2>/dev/null || dead_end=yes
  size=$(du -sk -- "$1" 2>/dev/null)
  # The time of etcd's last write, not that of the move.
  last=$1; for f in "$1/member/snap/db" "$1/part/member/snap/db"; do [ ! -f "$f" ] || last=$f; done
  put copy "${2:--} $busy $((${size%%[!0-9]*} * 1024)) $(stat -c %Y -- "$last") $made_of $program $dead_end $needed $empty
$1"
}
op_old_copies() { each_copy name_copy; }
