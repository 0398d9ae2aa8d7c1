# Runs several shells over the input and output of this one. multiplexer.rs describes the messages.
#
# Each part of a stream waits in a file in memory, so that a shell that does not read holds up no other.
# The FIFOs are opened for both reading and writing, which never blocks. Descriptor 4 holds the lock of the output.

# Sends the message $1, followed by the size and the content of the file $2. The file is opened first, because its
# shell can be closed at any moment, and half a message would break all shells.
send() {
  {
    read -r _ <&4
    { printf '%s ' "$1" && if [ -n "$2" ]; then wc -c <&8 && cat <&9; else echo 0; fi; } >&3
    sent=$?
    echo >&4
    return $sent
  } 8<"${2:-/dev/null}" 9<"${2:-/dev/null}"
}

# Writes the input of shell $id. Descriptor 5 has the numbers of the parts.
feed_input() {
  trap '' PIPE
  while read -r part <&5 && cat "$spool/$id/$part"; do
    rm -f "$spool/$id/$part"
    send "took $id" ''
  done
}

# Sends its input as the stream $1 of shell $id. Descriptor 6 has a line for each part of stdout that has been read.
send_output() {
  trap '' PIPE
  file=$spool/$id/$1
  count=0
  while dd bs=65536 count=1 of="$file" && [ -s "$file" ] && send "$1 $id" "$file"; do
    count=$((count + 1))
    if [ "$1" = out ] && [ "$count" -ge "$window" ]; then read -r _ <&6; fi
  done
  send "$1 $id" ''
}

open_shell() {
  mkdir "$spool/$id" && mkfifo "$spool/$id/parts" "$spool/$id/credit" || exit 1
  {
    feed_input | {
      sh -c "$bootstrap" etcdops "$1" 2>&7 3>&- 4>&- 5>&- 6>&- 7>&- | send_output out 7>&-
    } 7>&1 >/dev/null | send_output err &
  } 5<>"$spool/$id/parts" 6<>"$spool/$id/credit"
}

# The loops of the shell in directory $1 wake up, find their files missing, and end.
close_shell() {
  [ -d "$1" ] || return 0
  mv "$1" "$1.closed"
  echo end 1<>"$1.closed/parts"
  echo 1<>"$1.closed/credit"
  rm -rf "$1.closed"
}

close_all() {
  for dir in "$spool"/*; do close_shell "$dir"; done
  rm -rf "$spool"
}

multiplex() {
  spool=$(mktemp -d -p /dev/shm 2>/dev/null || mktemp -d -p /run) && mkfifo "$spool/lock" || exit 1
  trap close_all EXIT
  trap exit HUP INT TERM
  exec 3>&1 4<>"$spool/lock" >/dev/null 2>&1
  echo >&4

  number=0
  while read -r verb id argument; do
    case $verb in
      open) open_shell "$argument" ;;
      in)
        number=$((number + 1))
        dd bs="$argument" count=1 iflag=fullblock of="$spool/$id/$number" || exit 1
        # A lost connection can cut a script short, which then must not run.
        read -r _ || exit 1
        echo "$number" 1<>"$spool/$id/parts"
        ;;
      end) echo end 1<>"$spool/$id/parts" ;;
      took) echo 1<>"$spool/$id/credit" ;;
      close) close_shell "$spool/$id" ;;
      *) exit 1 ;;
    esac
  done
}
