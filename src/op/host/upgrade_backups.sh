# Lists the directories that start with $prefix and contain a data directory, each with the time of the copy.
op_upgrade_backups() {
  find_trusted_accounts '' /
  for backup in "$prefix"*; do
    for member in "$backup/member" "$backup"/*/member; do
      if [ -f "$member/snap/db" ] && is_trusted "${member%/*}"; then
        put backup "$(stat -c %Y -- "$member/snap/db")
$backup
$member"
        break
      fi
    done
  done
}
