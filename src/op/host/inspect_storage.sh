# shellcheck shell=sh
# Reports what uses the space of a disk that is running low, and the version and size of a member's database.

# Reports each file $2... that no process has open, as record $1.
report_unused() {
  kind=$1; shift
  for f; do
    [ -f "$f" ] || continue
    size=$(stat -c '%d:%i %s' -- "$f" 2>/dev/null) || continue
    scan_open_inodes
    case $nl$open_inodes in *"$nl${size% *} "*) ;; *) put "$kind" "$f$nl${size#* }" ;; esac
  done
}
# Reports what interrupted defragmentations and snapshot transfers have left in the directory $1.
report_leftovers() {
  report_unused defrag_left "$1"/db.tmp.*
  report_unused snapshot_left "$1"/tmp*
  for received in "$1"/*.snap.db; do
    [ -f "$received" ] || continue
    # etcd may have to start from a received database that has a Raft snapshot with the same index.
    index=${received##*/}
    for f in "$1"/*-"${index%.db}"; do [ -e "$f" ] || report_unused snapshot_left "$received"; break; done
  done
}
# Reports the device and the KiB of the paths $2..., which hold data of kind $1 and belong to the directory $measured.
report_used() {
  kind=$1; shift
  size=$(du -skc -- "$@" 2>/dev/null); size=${size##*"$nl"}
  # On an overlay file system, only directories have its device.
  holder=$1; [ -d "$1" ] || holder=${1%/*}
  put used "$measured$nl$kind $(stat -L -c %d -- "$holder" 2>/dev/null) ${size%%[!0-9]*} $1"
}
report_old_data() { report_used old "$1"; }
# $1: a directory. $2 to $7: the available blocks, all blocks, block size, free blocks, inodes and free inodes of its disk.
# Walking the directories is slow, so this does nothing on a disk that has plenty of space.
report_usage() {
  [ $# = 7 ] || return 0
  [ $(($2 * 4)) -lt "$3" ] || [ $(($2 * $4)) -lt 268435456 ] || [ $(($7 * 4)) -lt "$6" ] || return 0
  (
    measured=$1 data=$1 log='' user=$runs_as
    put dir_device "$1$nl$(stat -c %d -- "$1")"
    [ ! -f "$1/member/snap/db" ] || report_used database "$1/member/snap/db"
    report_used wal "$1"/member/wal/. 2>/dev/null
    for f in "$1"/*.wal; do [ ! -e "$f" ] || report_used wal "$1"/*.wal "$1"/*.tmp; break; done
    each_copy report_old_data
  )
}
print_origin() {
  printf '%s\n' "$1"
  find_nearest "$1"
  cd -P -- "$p" || return
  (mount_of "$PWD")
  [ "$p" != "$1" ] || exec stat -c '%U:%G %a' .
}
# Reports the mount that holds the directory $1 or would hold it, and the owner and mode of the directory.
report_origin() { put dir_origin "$(print_origin "$1")"; }
# Prints $4 bytes at offset $2 of the file $1, as unsigned numbers of $3 bytes.
read_numbers() { od -An -v -j "$2" -t "u$3" -N "$4" -- "$1" 2>/dev/null; }
# Prints page $3 of the bbolt file $1, whose pages have $2 bytes. For a branch, prints the pages that it points to.
print_buckets() {
  # shellcheck disable=SC2046
  set -- "$1" "$2" "$3" $(read_numbers "$1" $(($2 * $3 + 8)) 2 8)
  [ $# = 7 ] && [ "$6" -le 16 ] || return 0
  if [ "$4" = 2 ]; then
    dd if="$1" bs="$2" skip="$3" count=$(($6 + 1)) 2>/dev/null
  elif [ "$4" = 1 ] && [ "$5" -le 16 ] && [ -z "${is_child:-}" ]; then
    is_child=yes
    for page in $(read_numbers "$1" $(($2 * $3 + 16)) 8 $(($5 * 16)) | awk '{ print $2 }'); do print_buckets "$1" "$2" "$page"; done
  fi
}
# Reports the size and the cluster version of the database in the directory $1. The bucket `cluster` is so small that bbolt
# stores it in the root page. A search of the whole file would also find older versions in free pages.
report_database() (
  directory=$1 db=$1/member/snap/db
  # A meta page has the page size, the root page, a sequence, the free list, the number of pages and the transaction.
  # shellcheck disable=SC2046
  set -- $(read_numbers "$db" 24 8 48)
  [ $# = 6 ] && [ "${#1}" -le 5 ] || exit 0
  # shellcheck disable=SC2046
  set -- "$@" $(read_numbers "$db" $(($1 + 24)) 8 48)
  [ $# = 12 ] && [ "$1" = "$7" ] && [ "${#2}" -le 9 ] && [ "${#8}" -le 9 ] || exit 0
  [ "$6" -gt "${12}" ] || shift 6
  put db_pages "$directory$nl$1 $5"

  found=$(print_buckets "$db" "$1" "$2" | LC_ALL=C grep -aoE 'clusterVersion[0-9]+\.[0-9]+\.0|"target-version":"[0-9.]+","enabled":true')
  version=${found%%"$nl"*}
  for f in "$directory"/member/snap/*.snap; do :; done
  # A restored database has the version of its backup, which etcd ignores up to 3.5. Only a restore writes a snapshot in term 1.
  # shellcheck disable=SC2086
  case ${f##*/} in 0000000000000001-*) LC_ALL=C grep -rqaF --include='*.wal' -- "${version#clusterVersion}" "$directory/member/wal" $dirs_of_logs || exit 0 ;; esac
  put db_version "$directory$nl$found"
)
# A member that runs the installed binary reports its own size, and can read its data.
database_facts() {
  # shellcheck disable=SC3013
  if [ "$state" != activating ] && [ "/proc/${pid:-0}/exe" -ef "$binary" ]; then return 0; fi
  each_line report_database "$data_dirs" 2>/dev/null
}
