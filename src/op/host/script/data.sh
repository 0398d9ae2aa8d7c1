# Moves old data to another host. Files of etcdops and of the file system stay.
# With $packs_all, nothing stays.
stays() { case ${packs_all:+all}/${1##*/} in /lost+found | /*.etcdops-*) return 0 ;; esac; [ ! -e "$1" ] && [ ! -L "$1" ]; }
leaves() { for e in "$1"/* "$1"/.[!.]* "$1"/..?*; do stays "$e" || return 0; done; return 1; }
# A plain path that is neither a link nor, by any name, the root of the file system.
is_a_place() {
  case $1/ in *//* | */./* | */../*) return 1 ;; /?*) ;; *) return 1 ;; esac
  [ ! -L "$1" ] || return 1
  [ ! -e "$1" ] || { real=$(cd -P -- "$1" && pwd -P) && [ "$real" != / ]; }
}
# Why a folder is left alone. $2: a file that shows that the folder is etcd's.
left_alone() {
  if [ -L "$1" ]; then echo "$1 is a symbolic link: say in the unit where it leads"; return; fi
  is_a_place "$1" || { echo "${1:-/} is not a plain path of a folder"; return; }
  [ -e "$1" ] || return 0
  leaves "$1" || return 0
  set -- "$1" "$1"/$2
  [ -e "$2" ] || { echo "$1 holds something that is not etcd's: look at it, and move it away by hand"; return; }
  inner=$(mounted_in "$real")
  [ -z "$inner" ] || { echo "another file system is mounted in it, at $inner"; return; }
  closed=$(find "$1" ! -type l ! -readable -print -quit 2>/dev/null)
  [ -z "$closed" ] || echo "$closed cannot be read"
}
# A log inside the data directory is part of it.
refusal() {
  case $log/ in "$data"/*) log= ;; esac
  why=$(left_alone "$data" member)
  for l in "$data/member" "$data/member/snap" "$data/member/wal"; do
    [ ! -L "$l" ] || [ -n "$why" ] || why="$l is a symbolic link: what it leads to would be left behind"
  done
  [ -n "$why" ] || [ -z "$log" ] || {
    why=$(left_alone "$log" '*.wal')
    case $data/ in "$log"/*) why="the data directory $data is in that of the log, $log" ;; esac
    [ ! -e "$data/member/wal" ] || ! leaves "$log" || why="there is a log in $data/member/wal and another one in $log: one of them is not etcd's"
  }
}
# Like `refusal`, and also refuses what an archive must not contain, because root will unpack it by hand. Skipping it would lose it.
refusal_to_pack() {
  refusal
  [ -z "$why" ] || return 0
  for directory in "$data" ${log:+"$log"}; do
    for entry in "$directory"/* "$directory"/.[!.]* "$directory"/..?*; do
      stays "$entry" && continue
      special=$(find "$entry" ! -type d \( ! -type f -o -perm /6000 \) -print -quit 2>/dev/null)
      [ -z "$special" ] || why="$special is a link, a special file or a setuid file and cannot be archived. Move it out of $directory"
    done
  done
}
# Writes the same bytes each time, as long as nothing has changed. A separate log gets its default place in the data directory.
pack_to() {
  to=$1
  set --
  for e in "$data"/* "$data"/.[!.]* "$data"/..?*; do stays "$e" || set -- "$@" "./${e##*/}"; done
  if [ -n "$log" ] && leaves "$log"; then
    up=${log%/*}
    set -- "$@" -C "${up:-/}"
    for e in "$log"/* "$log"/.[!.]* "$log"/..?*; do stays "$e" || set -- "$@" "--add-file=${log##*/}/${e##*/}"; done
  fi
  [ -d "$data" ] && in=$data || in=/
  tar --format=gnu --sort=name --hard-dereference --totals --transform="s,^([^./][^/]*|[.][^/]+)/,./${log_place:-member/wal}/,xS" -cf "$to" -C "$in" "$@"
}
packed_size() { pack_to /dev/null 2>&1 | sed -n 's/^Total bytes written: \([0-9]*\).*/\1/p'; }
# Opens the directory $1 as descriptor 5 and its file $2 as descriptor 6, so that no link can take the place of either.
open_in_place() {
  enter 5 "$1"
  [ -f "/proc/self/fd/5/$2" ] || fail missing "$1/$2 does not exist"
  exec 6<"/proc/self/fd/5/$2"
  if [ "$(stat -c %d:%i "/proc/self/fd/5/$2")" != "$(stat -L -c %d:%i /proc/self/fd/6)" ]; then
    fail refused "$1/$2 is a symbolic link: nothing was changed"
  fi
}
# The fence is in place, the unit is stopped, and no process has any of the files open.
stopped_for_good() {
  fenced || fail refused "etcd is not fenced here any more: nothing was $1"
  is_down || fail refused "etcd runs: nothing was $1"
  refuse_if_open "$data" "nothing was $1"
  [ -z "$log" ] || refuse_if_open "$log" "nothing was $1"
}
