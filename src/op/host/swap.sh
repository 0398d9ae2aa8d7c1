# Two renames. Of a mount point the contents: the old ones first go into a folder inside, then `.in` says that the new ones follow.
op_swap() {
  in=$new.in
  if [ ! -e "$new" ] && [ ! -e "$in" ]; then
    [ -e "$path" ] || fail missing "neither $new nor $path is there"
    return 0
  fi
  if is_mount "$path"; then
    if [ -e "$new" ]; then
      op_move_aside
      from=$new to=$in
      op_rename
    fi
    enter 5 "$path"
    enter 7 "$(dirname -- "$in")"
    step 7 6 "$(basename -- "$in")"
    for entry in /proc/self/fd/6/*; do
      [ -e "$entry" ] || continue
      place=/proc/self/fd/5/${entry##*/}
      [ ! -e "$place" ] || fail refused "$place is there already"
      try mv -n -T -- "$entry" "$place"
    done
    copy_attributes /proc/self/fd/6 /proc/self/fd/5/.
    try rmdir -- "/proc/self/fd/7/$(basename -- "$in")"
    sync -- /proc/self/fd/5/.
    return 0
  fi
  if [ -e "$path" ] || [ -L "$path" ]; then from=$path; op_rename; fi
  from=$new to=$path
  op_rename
}
