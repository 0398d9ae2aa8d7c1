op_stat() {
  if [ -L "$path" ]; then put kind link
  elif [ -f "$path" ]; then put kind file
  elif [ -d "$path" ]; then put kind dir
  elif [ -e "$path" ]; then put kind other
  else return 0; fi
  [ -e "$path" ] || return 0
  put mode "$(stat -L -c %a -- "$path")"
  put owner "$(stat -L -c %U:%G -- "$path")"
  if [ -f "$path" ]; then
    size=$(stat -L -c %s -- "$path"); put size "$size"
    put modified "$(stat -L -c %Y -- "$path")"
    [ "$size" -gt 65536 ] || pute content <"$path"
    put sha256 "$(digest "$path")"
    [ "$size" != 0 ] || put empty yes
  elif [ -d "$path" ]; then
    put size "$(du -sb -- "$path" | cut -f1)"
    [ -n "$(ls -A -- "$path")" ] || put empty yes
    is_mount "$path" && put mount yes
  fi
  return 0
}
