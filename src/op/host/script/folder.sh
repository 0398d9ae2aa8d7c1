# Root works in folders of etcd's account, which can plant a link there at any moment. So such a folder is opened first, and from then on it is
# named by its descriptor, which no rename and no link leads elsewhere. New files are made in a room in it: a folder that root alone can enter.

# Accounts other than root that could change where the path of the folder $1 leads. The owner of the folder itself could not.
others_on_way() {
  [ "$(id -u)" = 0 ] || return 0
  namei -om -- "$1" 2>/dev/null | awk '
    function write_out() { if (who != "") print who; who = "" }
    $1 ~ /^l/ && shared && $2 != "root" { print $2 }
    $1 !~ /^d/ { next }
    {
      write_out()
      seen = 1
      shared = substr($1, 10, 1) ~ /[tT]/
      if ($2 != "root") who = $2
      else if (!shared && substr($1, 9, 1) == "w") who = "everybody"
      else if (!shared && substr($1, 6, 1) == "w" && $3 != "root") who = "group " $3
    }
    END { if (!seen) print "unknown" }'
}
# Opens the folder $2 as descriptor $1. Behind the first folder that another account could change, no link is followed.
enter() {
  [ -d "$2" ] || fail missing "the folder $2 is not there"
  [ -r "$2" ] || fail refused "the folder $2 cannot be read"
  set -- "$1" "$2" ""
  while [ "$2" != / ] && [ -n "$(others_on_way "$2")" ]; do set -- "$1" "$(dirname -- "$2")" "$(basename -- "$2")/$3"; done
  eval "exec $1<\"\$2/.\"; p$1=\${2%/}"
  while [ -n "$3" ]; do
    step "$1" "$1" "${3%%/*}"
    set -- "$1" "$2" "${3#*/}"
  done
}
# Opens the folder $3 in that of descriptor $1 as descriptor $2. A link leads to a folder whose parent is another one.
step() {
  above=$(stat -c %d:%i "/proc/self/fd/$1/.")
  eval "p=\$p$1/\$3"
  [ -d "/proc/self/fd/$1/$3" ] || fail missing "the folder $p is not there"
  eval "exec $2<\"/proc/self/fd/$1/\$3/.\"; p$2=\$p"
  [ "$(stat -c %d:%i "/proc/self/fd/$2/..")" = "$above" ] || fail refused "$p is a link that another account than root could have made: it is not followed"
}
# Makes a room in the folder of descriptor $1, and opens it as descriptor $2. Its name cannot be foreseen.
make_room() {
  read -r room </proc/sys/kernel/random/uuid
  room=.etcdops-$room
  eval "note$2="
  try mkdir -m 700 -- "/proc/self/fd/$1/$room"
  open_room "$1" "$2"
}
open_room() {
  step "$1" "$2" "$room"
  case $(stat -c %a "/proc/self/fd/$2/.") in *700) [ ! -O "/proc/self/fd/$2/." ] || return 0 ;; esac
  fail refused "$p was not made by etcdops"
}
# The same for what becomes $3: later scripts find its room again, with what an earlier one has left in it.
room_of() {
  note=$root/rooms/$(printf '%s' "$3" | sha256sum | cut -c1-32)
  room=
  [ ! -s "$note" ] || read -r room <"$note"
  if [ -n "$room" ] && [ -d "/proc/self/fd/$1/$room" ]; then
    open_room "$1" "$2"
  else
    private_dir "$root/rooms"
    make_room "$1" "$2"
    printf '%s\n%s\n' "$room" "$3" >"$note" || fail disk-full "cannot write $note"
  fi
  eval "note$2=\$note"
}
# Removes the room of descriptor $2 in the folder of descriptor $1, and whatever is in it.
leave_room() {
  eval "room=\${p$2##*/} note=\$note$2"
  rm -rf --one-file-system -- "/proc/self/fd/$1/$room"
  [ -z "$note" ] || rm -f -- "$note"
}
# Where $path takes shape ($part) before it gets its name ($place).
set_part() {
  make_folder "$(dirname -- "$path")"
  case $path in
    "$root"/*) part=$path.etcdops-part place=$path ;;
    *)
      enter 5 "$(dirname -- "$path")"
      room_of 5 6 "$path"
      part=/proc/self/fd/6/part place=/proc/self/fd/5/$(basename -- "$path") ;;
  esac
}
part_done() { [ "$place" = "$path" ] || leave_room 5 6; }
# With the folders above it. In a folder of another account that account makes them: a link there then gives it nothing that it has not.
make_folder() {
  [ ! -d "$1" ] || return 0
  find_nearest "$1"
  if [ -z "$(others_on_way "$p/.")" ]; then try mkdir -p -- "$1"; return; fi
  owner_of_it=$(stat -L -c %u -- "$p")
  [ "$owner_of_it" != 0 ] || fail refused "the folder $1 is not there, and others than root may write to $p: make it first"
  try setpriv --reuid="$owner_of_it" --regid="$(stat -L -c %g -- "$p")" --clear-groups mkdir -p -- "$1"
}
