# The line with which etcd ended, unless it has run again since. The lines after it only say where in its code.
# Go repeats a logged panic without its error, such as a full disk, so the logged line is kept.
why_ended() {
  awk '/^panic: / && said ~ /"level":"panic"/ && index(said, substr($0, 8)) { next }
    /^panic: |"level":"(panic|fatal)"| C [|] / { said = $0; next } /"level":"info"| I [|] / { said = "" } END { print said }'
}
# Names, sizes and change times of the files in the folder `member` and its log; nothing is written or locked.
op_list() {
  need_find
  put machine "$(uname -m)"
  [ -z "$etcd" ] || report_temporary_etcd
  [ -e "$member" ] || [ -e "$log" ] || return 0
  put data_files "$(find -L "$member/snap" -maxdepth 1 -type f -printf '%s %f\n' 2>/dev/null)"
  # The newest raft snapshot is sent, too: it decides which part of the log is read.
  for f in "$member"/snap/*.snap; do :; done
  [ ! -f "$f" ] || [ "$(stat -c %s -- "$f")" -gt 1048576 ] || pute newest_snap <"$f"
  put log_files "$(find -L "$log" -maxdepth 1 -type f -printf '%s %f\n' 2>/dev/null)"
  # A restore without --wal-dir puts the log where this unit does not look for it.
  case $log in
    "${member%/*}"/*) ;;
    *) for f in "$member"/wal/*.wal; do [ ! -e "$f" ] || { put other_log "$member/wal"; break; }; done ;;
  esac
  put database_state "$(stat -L -c '%i %s %z' -- "$member/snap/db" 2>/dev/null)"
  put log_state "$(find -L "$log" -maxdepth 1 -name '*.wal' -printf '%f %i %s %C@\n' 2>/dev/null | sort)"
  put changed "$(stat -L -c %Z -- "${member%/*}" "$member" "$member/snap" "$member/snap/db" "$log" "$log"/*.wal 2>/dev/null | sort -n | tail -n 1)"
  last_end
}
report_temporary_etcd() {
  put executable "$(find_executable "$etcd")"
  put temporary_space "$(measure_scratch /var/tmp)"
  put data_space "$(measure_scratch "${member%/*}")"
}
device_of() { p=$1; until [ -e "$p" ] || [ -z "$p" ]; do p=${p%/*}; done; stat -L -c %d -- "${p:-/}"; }
# Whether the directory $1 may be offered. If it may not, reports the account that is the reason.
is_trusted() {
  account=$(foreign_owner "$1")
  [ -z "$account" ] || { put foreign "$account
$1"; return 1; }
  account=$(foreign_parent_owner "$1")
  [ -z "$account" ] || { put foreign_parent "$account
$1"; return 1; }
}
# Old data of members, wherever a person may have put it, with the time of its last change: a data directory, or only the folder `member`.
op_old_data() {
  around=${data%/*} above=${data%/*} told=
  above=${above%/*}
  find_trusted_accounts "$user" "$data"
  for d in "$data"?* "$data"/?* "$around"/* "$around"/.[!.]* "$above"/* "$above"/*/* /root/* /home/*/* /srv/* /srv/*/* /opt/* /mnt/* /mnt/*/* \
    /tmp/* /var/tmp/* /var/backups/* /backup/*; do
    if [ -f "$d/member/snap/db" ]; then m=$d/member what=data place=$data
    elif [ -f "$d/snap/db" ]; then m=$d what=member place=$data/member
    else continue; fi
    case $told in *"<$m>"*) continue ;; esac
    told="$told<$m>"
    if [ "$m" -ef "$data/member" ] || [ -L "$d" ] || ! is_trusted "$d"; then continue; fi
    far=; [ "$(device_of "$d")" = "$(device_of "$place")" ] || far=far-
    put old "$(stat -c %Y -- "$m/snap/db") $far$what $d"
  done
  [ -n "$log" ] || return 0
  for d in "$log"?* "${log%/*}"/*; do
    for f in "$d"/*.wal; do [ ! -e "$f" ] || [ "$d" -ef "$log" ] || ! is_trusted "$d" || put old_log "$d"; break; done
  done
}
# A part of a file.
op_range() {
  [ -f "$path" ] || fail missing "$path is not there"
  size=$(stat -L -c %s -- "$path") || fail refused "$path cannot be read"
  left=$((size - offset))
  [ "$left" -gt 0 ] || left=0
  [ "$left" -lt "$length" ] || left=$length
  put size "$size"
  set -- dd if="$path" bs=64K iflag=skip_bytes,count_bytes,fullblock skip="$offset" count="$left" status=none
  if [ "$codec" = identity ]; then
    printf 'bytes:%s\n' "$left"; "$@"
  else
    printf 'bytes<%s\n' "$boundary"; print_compressed "$@"
  fi
  echo
}
# A whole file, as a flow of bytes.
op_stream() {
  [ -f "$path" ] || fail missing "$path is not there"
  size=$(stat -L -c %s -- "$path") || fail refused "$path cannot be read"
  print_stream head -c "$size" -- "$path"
}
# Runs the program on the input with these arguments. It is stored on a file system that allows programs, and removed at the end.
op_judge() {
  reader=
  trap 'rm -f -- "$reader"' EXIT
  for d in /run /dev/shm /tmp /var/tmp; do
    next=$(mktemp "$d/etcdops-reader.XXXXXXXX" 2>/dev/null) || continue
    if [ -z "$reader" ]; then decompress >"$next"; else cat <"$reader" >"$next"; rm -f -- "$reader"; fi
    reader=$next
    chmod 700 "$reader"
    if [ "$("$reader" 2>/dev/null)" = ready ]; then
      put judged "$(nice "$reader" "$@" 2>/dev/null)"
      return 0
    fi
  done
  put judged ''
}
# The addresses of this host, and those that a name has here.
op_addresses() {
  put own "$(hostname -I 2>/dev/null || ip -o addr show 2>/dev/null | awk '{ sub("/.*", "", $4); print $4 }')"
  put named "$(getent ahosts "$name" 2>/dev/null | awk '{ print $1 }' | sort -u)"
}
