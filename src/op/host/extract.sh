# shellcheck shell=sh
# Extracts the database, raft snapshots and WAL in directory $2 of archive $1 to the data directory $3.
# tar only writes file contents to stdout, and this script creates every file. No archive can therefore create a link or a device, set a mode or
# an owner, or choose a path. All other entries are skipped, as they are when a backup is verified.
extract_data() {
  umask 077
  mkdir -p -- "$3/member/snap" "$3/member/wal" || return
  listing=$(tar --quoting-style=escape -tvf "$1") || return
  entries=$(printf '%s\n' "$listing" | sed -nE "s,^-.* (([.]/)*${2#./}/(snap|wal)/[0-9a-z][-0-9a-z.]*)\$,\1,p")
  for entry in $entries; do
    target=$3/member/${entry##*member/}
    [ -e "$target" ] || tar -xOf "$1" --no-recursion --occurrence=1 "$entry" >"$target" || return
  done
}
