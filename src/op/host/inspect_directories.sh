# shellcheck shell=sh
# Reports what exists of the directories that a stopped unit needs, and the tools next to etcd's binary.

# Reports path $1, the same without links, its nearest existing ancestor, the mount point of that ancestor, and the target of a dangling link.
report_place() {
  existing=$1 dangling=
  until [ -e "$existing" ] || [ -L "$existing" ]; do existing=${existing%/*}; existing=${existing:-/}; done
  real=$(readlink -m -- "$1")
  [ -e "$existing" ] || dangling=$(readlink -m -- "$existing")
  mount_point=
  [ "$existing" = "$1" ] || mount_point=$(stat -c %m -- "$existing/." 2>/dev/null)
  put place "$1$nl$real$nl$existing$nl$mount_point$nl$dangling"
}
# Prints each volume that the host declares: the file and the mount point, and for /etc/fstab the source and the options, separated by tabs.
declared_volumes() {
  set --
  for f in /etc/fstab /etc/systemd/system/*.mount; do [ ! -f "$f" ] || set -- "$@" "$f"; done
  [ $# != 0 ] || return 0
  exec awk 'FILENAME == "/etc/fstab" { if ($1 !~ /^#/ && $2 ~ /^\/./) { $0 = $2 "\t" $1 "\t" $4; gsub(/\\040/, " "); print FILENAME "\t" $0 }; next }
    sub(/^[ \t]*Where[ \t]*=[ \t]*/, "") { sub(/[ \t\r]+$/, ""); print FILENAME "\t" $0 }' "$@" 2>/dev/null
}
report_if_unmounted() {
  real=${1#*	}; real=$(readlink -m -- "${real%%	*}")
  # mountinfo escapes blanks.
  real=$real awk '{ gsub(/\\040/, " ", $5) } $5 == ENVIRON["real"] { found = 1 } END { exit !found }' /proc/self/mountinfo ||
    put unmounted "${1%%	*}$nl$real"
}
# etcdops asks for further places with the prefix `m`.
requested_place() { case $1 in m/*) report_place "${1#m}" ;; esac; }
# Whether etcd's unit is not running normally. Only then can it lack a directory that etcdops would create.
unit_is_down() { [ -n "$fragment" ] && [ "$state.${sub:-}" != active.running ]; }
directory_facts() {
  unit_is_down || return 0
  put places_tested yes
  [ -z "$maker" ] || put access_tested yes
  each_line requested_place "$dirs"
  each_line report_if_unmounted "$(declared_volumes)"
}
# Sets $at to the tool $1: next to etcd's binary, or else on PATH. Tools run as root, so one that another account could replace is not used.
find_tool() {
  at=
  on_path "$1"
  beside=${binary%/*}/$1
  [ -n "$fragment" ] && [ -z "$engine" ] && [ -f "$beside" ] && [ -x "$beside" ] || return 0
  # shellcheck disable=SC3013
  [ ! "$beside" -ef "$at" ] || return 0
  [ -z "$(others_on_way "${beside%/*}/."; others_on_way "$beside")" ] || return 0
  [ -z "$(find -L "$beside" -maxdepth 0 \( ! -user root -o -perm /022 \) 2>/dev/null)" ] || return 0
  at=$beside
  put tool_path "$1$nl$at"
}
# Reports what decides whether an uploaded binary could run here.
execution_facts() {
  put machine "$(uname -m)"
  find_nearest "$root"
  put state_mount "$(findmnt -n -o OPTIONS -T "$p" 2>/dev/null)"
}
