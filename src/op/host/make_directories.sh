# shellcheck shell=sh
# Sets $owner to the argument of chown for etcd's account. A numeric user needs no account.
find_owner() {
  owner=${group:+:$group}
  [ -n "$user" ] || return 0
  if ! login_group=$(id -g -- "$user" 2>/dev/null); then
    case $user in *[!0-9]*) fail missing "the unit's user $user does not exist" ;; esac
    login_group=$user
  fi
  owner=$user:${group:-$login_group}
}
# Creates the directory $2 with mode $1. Its parent may belong to etcd's account, so it is changed only through a descriptor.
make_directory() {
  [ ! -d "$2" ] || return 0
  name=${2##*/}
  enter 5 "$(dirname -- "$2")"
  try mkdir -m "$1" -- "/proc/self/fd/5/$name"
  step 5 6 "$name"
  if [ "$1" = 700 ] && [ -n "$owner" ] && ! said=$(chown -- "$owner" /proc/self/fd/6/. 2>&1); then
    # The next attempt would accept a directory with the wrong owner.
    rmdir -- "/proc/self/fd/5/$name"
    fail refused "$said"
  fi
  # On hosts with SELinux, the label of the parent may be one that etcd cannot write to.
  restorecon -- "$2" 2>/dev/null
  sync -- /proc/self/fd/6/. /proc/self/fd/5/.
}
# Each line of $directories has a mode and a path.
op_make_directories() {
  find_owner
  while read -r mode path; do
    make_directory "$mode" "$path" </dev/null
  done <<END
$directories
END
}
