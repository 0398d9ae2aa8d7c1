PATH=$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/opt/puppetlabs/bin; export PATH
# systemd-run does not pass on the locale. `put` must count bytes, and `try` reads messages.
LC_ALL=C; export LC_ALL
umask 022
ends=
nl='
'
put() { printf '%s:%s\n%s\n' "$1" "${#2}" "$2"; }
pute() { printf '%s!' "$1"; base64 -w0; echo; }
fail() {
  [ -z "${reserve:-}" ] || rm -f -- "$reserve"
  put fault "$1"
  put message "$(by_name "$2")"
  exit 1
}
# Open folders (folder.sh) are named by a number, which means nothing to a reader.
by_name() {
  case $1 in
    */proc/self/fd/*) printf '%s\n' "$1" | p5=$p5 p6=$p6 p7=$p7 p8=$p8 awk '{
      for (n = 5; n <= 8; n++) for (fd = "/proc/self/fd/" n; i = index($0, fd);) $0 = substr($0, 1, i - 1) ENVIRON["p" n] substr($0, i + length(fd))
      print }' ;;
    *) printf '%s' "$1" ;;
  esac
}
# Runs $1 when the script ends, however it ends.
at_end() { [ -n "$ends" ] || trap 'eval "$ends"' EXIT; ends="$1; $ends"; }
# A new folder that no other account can enter, in memory if possible.
new_scratch() { mktemp -d -p /dev/shm 2>/dev/null || mktemp -d; }
is_full() { case $1 in *'No space left'* | *'Disk quota'* | *'disk full'*) ;; *) return 1 ;; esac; }
# Runs a command. Its error output decides which fault is reported.
try() {
  said=$("$@" 2>&1) && return 0
  code=$?
  ! is_full "$said" || fail disk-full "$said"
  case $said in
    *'ermission denied'* | *'not permitted'* | *'Read-only file system'*) fail refused "$said" ;;
    *'not found'* | *'No such file'* | *'not loaded'*) fail missing "$said" ;;
  esac
  fail refused "${said:-$1 ended with status $code}"
}
# Creates the file $1 unless it exists. `touch` runs only to report the reason for a failure.
create_file() { true 2>/dev/null >>"$1" || try touch -- "$1"; }
# Gives the file or directory $2 the owner, mode, ACL, SELinux label and extended attributes of $1.
copy_attributes() {
  [ -d "$1" ] || { try cp_attributes / -T -- "$(readlink -f -- "$1")" "$2"; return; }
  # cp copies a directory only with its entries, so the attributes pass through one that is emptied.
  model=$(mktemp -d -p "$root" 2>/dev/null || new_scratch) || fail disk-full 'no temporary directory'
  cp_attributes "$model" -R -x -- "$1/" like 2>/dev/null
  try find "$model/like" -mindepth 1 -delete
  # An entry that cannot be copied must not cost the owner and the mode.
  try chown --reference="$1/" -- "$model/like"
  try chmod --reference="$1/" -- "$model/like"
  try cp_attributes "$model" -R -T -- like "$2"
  rmdir -- "$model/like" "$model"
}
# Runs in the directory $1, because the cp of uutils copies onto an existing directory only from a relative path.
cp_attributes() (cd "$1" && shift && exec cp --attributes-only --preserve=all --no-preserve=timestamps,links "$@")
# The SHA-256 of a file. openssl is used for large files, if it is installed: it uses the processor's instructions for this, coreutils often does not.
digest() {
  hex=
  if [ "$(stat -L -c %s -- "$1")" -ge 16777216 ]; then
    ! remembered "$1" || { printf '%s' "$hex"; return 0; }
    hex=$(openssl dgst -sha256 -r <"$1" 2>/dev/null)
    hex=${hex%% *}
  fi
  case $hex in *[!0-9a-f]*) hex= ;; esac
  [ "${#hex}" = 64 ] || hex=$(sha256sum <"$1")
  printf '%s' "${hex%% *}"
}
# The digest of a file in one of our folders is valid until the file is changed or the host restarts: it need not be computed again.
remember() {
  case $1 in "$root"/*) note_digest "$1" "$2" ;; esac
}
# The digest of a file in $root is stored next to it, that of any other file in $root by device and inode: nothing is written where another account could write.
digest_note() {
  case $1 in "$root"/*) note=$1.etcdops-sha256 ;; *) note=$root/digests/$(stat -L -c %d-%i -- "$1") ;; esac
}
note_digest() {
  digest_note "$1"
  private_dir "${note%/*}"
  rm -f -- "$note"
  (set -C; printf '%s %s\n' "$2" "$(identity "$1")" >"$note") 2>/dev/null || rm -f -- "$note"
}
remembered() {
  digest_note "$1"
  hex= rest=
  read -r hex rest 2>/dev/null <"$note"
  if [ -n "$rest" ] && [ "$rest" = "$(identity "$1")" ]; then return 0; fi
  hex=
  return 1
}
identity() {
  # Files in other places are synced to the disk before they are recorded: a restart loses none of them.
  case $1 in "$root"/*) read -r boot </proc/sys/kernel/random/boot_id ;; *) boot=on-disk ;; esac
  printf '%s %s' "$boot" "$(stat -L -c '%d %i %s %z' -- "$1")"
}
# Whether a TCP socket of port $1 is in this state, as the kernel numbers them: 0A listens, 01 is connected.
has_socket() {
  hex=$(printf '%04X' "$1")
  cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | awk -v p=":$hex\$" -v state="$2" '$4 == state && $2 ~ p { found = 1 } END { exit !found }'
}
# With the `find` of busybox, a running etcd would look stopped, and whole data like none.
need_find() { [ -n "$(find / -maxdepth 0 -printf x 2>/dev/null)" ] || fail unsupported 'the `find` of this host has no -printf, which etcdops needs: install findutils'; }
# A leader that stops together with all members that could replace it would wait for them.
others_first() {
  [ "$last" = yes ] || return 0
  n=0
  while [ $n -lt 60 ] && has_socket "$port" 01; do n=$((n + 1)); sleep 0.05; done
}
# Finds the marker of the run that has this etcd. Inventories may name one cluster differently, so its unit decides.
find_marker() {
  marker=$root/$cluster.run
  [ ! -s "$marker" ] || return 0
  for f in "$root"/*.run; do
    [ -s "$f" ] && IFS= read -r l <"$f" || continue
    case $l in *"\"unit\":\"$unit\""*) marker=$f; return 0 ;; esac
  done
}
# The real UID of process $1. Any user can give a process any name.
process_uid() { awk '$1 == "Uid:" { print $2 }' "/proc/$1/status" 2>/dev/null; }
# The PIDs of the processes named $1.
pids_named() { grep -slx "$1" /proc/[0-9]*/comm | cut -d/ -f3; }
private_dir() { [ -d "$1" ] || ( umask 077; try mkdir -p -- "$1" ) || exit 1; }
candidates() {
  # All settings that may name a folder or a config file; etcdops decides which of them count.
  sed -n 's/.*ETCD_'"$1"'=\{0,1\}["'\'']\{0,1\}\([^ "'\'']*\).*/\1/p; s/.*--\{0,1\}'"$2"'[= ]["'\'']\{0,1\}\([^ "'\'']*\).*/\1/p' | sort -u
}
# The most lines of a log that are searched.
set_most() { most=$lines; [ -z "$contains" ] || most=50000; }
# The wanted lines, followed by whether older ones were left out, with the first one that has a time.
searched() {
  contains=$contains LC_ALL=C awk -v most="$most" '
    BEGIN { wanted = ENVIRON["contains"] }
    first == "" && /^[0-9]+[.][0-9]+ |[0-9]:[0-9][0-9]:[0-9]/ { first = $0 }
    wanted == "" || index($0, wanted) {
      if (length > 65536) $0 = substr($0, 1, 65536) " [cut: the line has " length " bytes]"
      print
    }
    END { print (NR < most ? "whole" : "cut"), first }' | tail -n "$((lines + 1))" | pute searched
}
uses_systemd() { [ "$init" = systemd ] && [ -d /run/systemd/system ]; }
# Starts no process, because every script asks.
may_have_kubelet() { [ -d /etc/kubernetes ] || [ -d /var/lib/kubelet ] || [ -L /run/systemd/units/invocation:kubelet.service ]; }
# Starts the transient timer $1, which is due in $2 seconds. The other arguments go to systemd-run.
# A relative time starts again at each daemon-reload, and an absolute one is late if the clock is set back. The timer has both, so it can fire twice.
start_timer() {
  timer=$1 delay=$2
  shift 2
  try systemd-run --quiet --collect --unit="$timer" --timer-property=AccuracySec=1s --on-active="${delay}s" \
    --on-calendar="$(date -u -d "@$(($(date +%s) + delay + 1))" '+%Y-%m-%d %H:%M:%S UTC')" "$@"
}
# A timer starts etcd only with the settings that were checked when it was set.
settings_digest() {
  text=$(settings_files)
  { printf '%s\n' "$text"; printf '%s\n' "$text" | candidates CONFIG_FILE config-file | while IFS= read -r f; do cat "$f"; done; } 2>/dev/null | sha256sum | cut -d' ' -f1
}
as_judged() { [ -z "${judged:-}" ] || [ "$(settings_digest)" = "$judged" ]; }
# What the host does at the end of a lease, and how far its clock is ahead of the one that all hosts use.
lease_text() { echo "skew=$(($(date +%s) - sent))"; echo "judged=$(settings_digest)"; echo "keys='$keys'"; printf '%s' "$lease_script" | base64 -d; }
# Asks the lease's own script for the keys by which it will recognise etcd: only that script knows which URLs it will use.
see_keys() { keys=$(sh -c "$(printf '%s' "$lease_script" | base64 -d)" lease keys) || fail refused "etcd does not show its certificate, by which the timer of this host would recognise it"; }
