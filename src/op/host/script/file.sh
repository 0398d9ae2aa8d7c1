# Sets $p to path $1, or to its nearest ancestor that exists.
find_nearest() {
  p=$1
  while [ ! -e "$p" ] && [ "$p" != / ] && [ "$p" != . ]; do
    p=${p%"${p##*[!/]}"}
    case $p in
      */*) p=${p%/*}; p=${p%"${p##*[!/]}"}; p=${p:-/} ;;
      *) p=. ;;
    esac
  done
}
nearest() { find_nearest "$1"; printf '%s' "$p"; }
is_mount() {
  [ -d "$1" ] && at=$(stat -c %m -- "$1" 2>/dev/null) && [ "$at" -ef "$1" ] || return 1
  [ "$at" = "$1" ] || [ "$at" = "$(cd -P -- "$1" && pwd -P)" ]
}
# The first place in a folder at which another file system is mounted.
mounted_in() { awk -v top="$1/" 'index($5, top) == 1 { print $5; exit }' /proc/self/mountinfo; }
# Gives the file at $1 the attributes of $like, or else of the file that it replaces, and then the requested mode and owner.
dress() {
  old=${like:-$path}
  if [ ! -f "$old" ]; then
    try chmod -- "${mode:-644}" "$1"
  else
    [ "$old" -ef "$1" ] || copy_attributes "$old" "$1"
    [ -z "$mode" ] || try chmod -- "$mode" "$1"
  fi
  [ -z "$owner" ] || try chown -h -- "$owner" "$1"
}
# A changed manifest waits in a file of its own until etcd is restarted. $replaces: the manifest that it replaces then.
keep_old() {
  replaced=${replaces:-$path}
  [ -e "$replaced" ] && [ -n "$keep" ] || return 0
  private_dir "$keep"
  kept=$keep/$(printf '%s' "$replaced" | tr / +)
  [ -e "$kept" ] || try cp --preserve=all -- "$replaced" "$kept"
}
