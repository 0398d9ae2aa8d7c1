op_stat() {
  if [ -L "$path" ]; then put kind link
  elif [ -f "$path" ]; then put kind file
  elif [ -d "$path" ]; then put kind dir
  elif [ -e "$path" ]; then put kind other
  else return 0; fi
  [ -e "$path" ] || return 0
  found=$(stat -L -c '%a/%s/%Y/%U:%G' -- "$path")
  put mode "${found%%/*}"; found=${found#*/}
  size=${found%%/*} found=${found#*/}
  put owner "${found#*/}"
  if [ -f "$path" ]; then
    put size "$size"
    put modified "${found%%/*}"
    [ "$size" -gt 65536 ] || pute content <"$path"
    put sha256 "$(digest "$path")"
    [ "$size" != 0 ] || put empty yes
  elif [ -d "$path" ]; then
    size=$(du -sb -- "$path")
    put size "${size%%[!0-9]*}"
    [ -n "$(ls -A -- "$path")" ] || put empty yes
    is_mount "$path" && put mount yes
  fi
  return 0
}
