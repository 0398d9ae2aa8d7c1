LC_ALL=C; export LC_ALL
printf "\nhello %s\n" "$1"
k=$1
# The script is passed in the environment: everybody on the host can read command lines. `head` of busybox would read more than it passes on.
# `take` replaces the subshell that calls it.
take() { exec dd bs="$1" count=1 iflag=fullblock 2>/dev/null; }
# A variable holds at most 128 KiB. A longer script is exported in parts, which $s joins. The dot keeps the newlines at the end of a part.
parts=
take_part() { case $1 in z*) take "${1#z}" | gzip -dc 2>/dev/null ;; *) (take "$1") || : ;; esac; }
take_script() {
  [ -z "$parts" ] || unset $parts
  parts= joined= left=$1,
  case $1 in *,*) ;; z*) s=$(take_part "$1"); return ;; *) s=$(take "$1"); return 0 ;; esac
  while [ -n "$left" ]; do
    s=$(take_part "${left%%,*}" && echo .) || return
    export "part${#left}=${s%.}"
    parts="$parts part${#left}" joined="$joined\$part${#left}" left=${left#*,}
  done
  s="eval \"unset$parts; $joined\""
}
e='eval "unset s; $s"'
# A request must begin with the number of this shell: anything else is input that the last script has not read.
while read -r l a b c d && [ "$l" = "$k" ]; do
  # $1 number, $2 lengths of the parts of the script, $3 what follows it, $4 seconds.
  set -- "$a" "$b" "$c" "$d"
  printf "\nready %s\n" "$1"
  take_script "$2" || { printf "no_gzip:0\n\nend %s 0\n" "$1"; exit 0; }
  case $3 in
    look)
      exec 3<&0
      s=$s timeout -k 2 "$4" sh -c "$e" etcdops </dev/null 3<&- & p=$!
      # The `timeout` of uutils does not pass the signal on to its process group.
      ( while read -r l; do :; done; kill -TERM $p -$p ) <&3 >/dev/null 2>&1 & w=$!
      wait $p; r=$?
      { kill $w; wait $w; } 2>/dev/null ;;
    rest) s=$s sh -c "$e" etcdops; r=$? ;;
    # A script that succeeded has mostly read all of it.
    *) take "$3" | { s=$s sh -c "$e" etcdops; r=$?; { [ $r = 0 ] && ! read -r l; } || cat >/dev/null; exit $r; }; r=$? ;;
  esac
  printf "\nend %s %s\n" "$1" "$r"
  [ "$3" != rest ] || exit 0
done
