# shellcheck shell=sh
# Decides whether data that was found on a host may be used. Any local user can create a directory that looks like etcd's.

# Prints the UID and name of the owner of path $1 and of each directory above it, before and after resolving links.
owners_along() {
  for along in "$1" "$(readlink -m -- "$1" 2>/dev/null)"; do
    while [ -n "$along" ]; do
      stat -c '%u %U' -- "$along" 2>/dev/null
      case $along in
        */*) along=${along%/*} ;;
        *) along= ;;
      esac
    done
  done
}
# Sets $trusted to the UIDs of root, this script and etcd's account. $1: the user of etcd's unit, $2: its data directory.
# The unit of a container names no user, so whoever owns the data directory or a directory above it counts as etcd's account.
find_trusted_accounts() {
  case $1 in
    '' | *[!0-9]*) unit_uid=$(id -u -- "$1" 2>/dev/null) ;;
    *) unit_uid=$1 ;;
  esac
  trusted="0 $(id -u) $unit_uid $(owners_along "$2" | awk '{ printf "%s ", $1 }')"
}
# Reads lines of UID and name, and prints the first account whose UID is not in the list $1.
first_untrusted() {
  awk -v trusted=" $1 " '!index(trusted, " " $1 " ") { print ($2 == "UNKNOWN" ? "UID " $1 : $2); exit }'
}
# Prints an untrusted account that owns $1, or a directory, link or file of etcd in it. Prints nothing if there is none.
foreign_owner() {
  {
    stat -c '%u %U' -- "$1"
    find "$1" -maxdepth 3 \( ! -type f -o -name db -o -name '*.wal' -o -name '*.snap*' \) -exec stat -c '%u %U' -- {} +
  } 2>/dev/null | first_untrusted "$trusted"
}
# Prints an untrusted account that could replace $1 after it was checked. The user who runs etcdops through sudo is trusted with that.
foreign_parent_owner() {
  owners_along "${1%/*}" | first_untrusted "$trusted $(id -u -- "${SUDO_USER:-root}" 2>/dev/null)"
}
