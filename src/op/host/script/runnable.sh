# shellcheck shell=sh
# Sets $runnable to a path by which the uploaded binary $1 can be executed. If its file system is mounted noexec, that is descriptor 4: a copy
# on another file system, which is deleted at once so that nothing is left behind.
make_runnable() {
  runnable=$1
  if [ ! -f "$1" ] || [ -x "$1" ]; then return 0; fi
  elsewhere='/run /dev/shm /tmp /var/tmp /root /usr/local'
  for base in $elsewhere; do
    exec_dir=$(mktemp -d "$base/etcdops-exec.XXXXXXXX" 2>/dev/null) || continue
    runnable=
    # The empty file shows whether the copy is worth making.
    if { : >"$exec_dir/binary" && chmod 755 "$exec_dir/binary" && [ -x "$exec_dir/binary" ] && cat -- "$1" >"$exec_dir/binary"; } 2>/dev/null; then
      exec 4<"$exec_dir/binary"
      runnable=/proc/self/fd/4
    fi
    rm -rf -- "$exec_dir"
    [ -z "$runnable" ] || return 0
  done
  runnable=$1
  cannot_run="${1%/*} is mounted noexec, and none of these can hold an executable copy: $elsewhere"
  return 1
}
