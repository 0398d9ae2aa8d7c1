# Moves the copy $copy, with its separate WAL $copy_log, off the host. Nothing is written here, so it also works on a full disk.
check_copy() {
  [ "$1" = "$copy" ] || [ "$1" = "$copy_log" ] || return 0
  [ "$1" != "$copy" ] || has_copy=yes
  [ "$1" != "$copy_log" ] || has_log=yes
  if [ -z "$mover" ] || [ "$2" != "$mover" ]; then
    ! is_needed "$1" "$2" || fail refused "an unfinished run needs $1: it was not moved"
  fi
  inner=$(mounted_in "$(readlink -m -- "$1")")
  [ -z "$inner" ] || fail refused "another file system is mounted at $inner: $1 was not moved"
  refuse_if_open "$1" "it was not moved"
}
check_copies() {
  has_copy=no has_log=no
  each_copy check_copy
  [ "$has_copy" = yes ] || fail missing "$copy is not old data of a run"
  [ -z "$copy_log" ] || [ "$has_log" = yes ] || fail missing "$copy_log is not old data of a run"
}
is_empty_copy() { has_no_files "$copy" && { [ -z "$copy_log" ] || has_no_files "$copy_log"; }; }
# Runs a function of data.sh on the whole copy.
on_copy() (
  data=$copy log=$copy_log packs_all=yes
  # Two WALs must not overwrite each other when the archive is unpacked.
  [ ! -e "$data/member/wal" ] || has_no_files "$data/member/wal" || log_place=separate-wal
  "$@"
)
print_copy() { if [ -d "$copy" ]; then on_copy pack_to -; else cat -- "$copy"; fi; }
op_pack_copy() {
  check_copies
  ! is_empty_copy || return 0
  if [ -d "$copy" ]; then size=$(on_copy packed_size); else size=$(stat -c %s -- "$copy"); fi
  [ -n "$size" ] || fail refused "tar cannot pack $copy: $(on_copy pack_to /dev/null 2>&1 | tail -n 3)"
  print_stream print_copy
}
delete_moved() { case $1 in "$copy" | "$copy_log") delete_copy "$1" "$2" ;; esac; }
# $sha256 is the digest of what the backup store has. It is empty if there was nothing to save.
op_delete_moved() {
  check_copies
  if ! is_empty_copy && { [ -d "$copy" ] || [ -s "$copy" ]; }; then
    now=$(print_copy 2>/dev/null | sha256sum | cut -d' ' -f1)
    [ "$now" = "$sha256" ] || fail refused "$copy differs from its backup: it was not removed"
  fi
  each_copy delete_moved
}
