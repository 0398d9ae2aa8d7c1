# Reports raw facts about the service at once; etcdops interprets them. It runs often, so it starts as few programs as possible.
# A function that only ever runs in a subshell ends with `exec`, which saves a process.

# Reports the output of the command $2... as record $1. It takes one process less than a pipe into `pute`.
put_output() { printf '%s!' "$1"; shift; "$@" | base64 -w0; echo; }
# Sets $open_inodes to `DEVICE:INODE /proc/PID/fd` for each file and directory that any process has open.
# This is slow on a busy host, so all directories of an inspection share one scan.
scan_open_inodes() {
  [ -z "${open_inodes:-}" ] || return 0
  open_inodes=$(find -L /proc/[0-9]*/fd -maxdepth 1 \( -type f -o -type d \) -printf '%D:%i %h\n' 2>/dev/null)
}
# Sets $holders to the PIDs of the processes that have files in $1 open. Queries of etcdops do not count, because they
# only read and can run at any time.
find_holders() {
  scan_open_inodes
  # The scan finds at least this script's own directory of descriptors.
  [ -n "$open_inodes" ] || need_find
  # Compared by device and inode, so that links, bind mounts and containers do not hide a process.
  holders=$({ find "$1" -maxdepth 4 -printf '%D:%i\n' 2>/dev/null; printf '%s\n' "$open_inodes"; } |
    awk 'NF == 1 { inside[$1]; next } $1 in inside { split($2, path, "/"); print path[3] }')
  [ -n "$holders" ] || return 0
  holders=$(printf '%s\n' "$holders" | sort -un |
    while read -r holder; do [ "$holder" = $$ ] || is_look "$holder" || echo "$holder"; done)
}
# Whether the process has exited, or only reads for etcdops.
is_look() {
  read -r status 2>/dev/null <"/proc/$1/stat" || return 0
  # Unlike the link to its binary, the name of a process is still there while it exits.
  case $status in "$1 (etcdops-reader.) "*) return 0 ;; esac
  set -- "$1" ${status##*) }
  # Each look has its own process group, whose leader ends with these words.
  case $(tr '\0' ' ' 2>/dev/null <"/proc/$4/cmdline") in *timeout*' sh -c eval "unset s; $s" etcdops ') return 0 ;; esac
  [ ! -d "/proc/$1" ]
}
report_holders() {
  find_holders "$1"
  for holder in $holders; do
    put holder "$1
$holder $(tr '\0' ' ' <"/proc/$holder/cmdline" | cut -c1-200)"
    outside_unit "$holder" 2>/dev/null
  done
}
# Fails if a process has files in $1 open. $2 says what was not done.
refuse_if_open() {
  # An earlier scan of this script may be outdated.
  open_inodes=
  find_holders "$1"
  for holder in $holders; do
    fail refused "process $holder ($(cat "/proc/$holder/comm" 2>/dev/null)) has $1 open: $2"
  done
}
# What etcd's user may not write, as far as the unit alone decides that.
closed() {
  [ -n "$maker" ] || return 0
  find_nearest "$1"; there=$p
  around=${1%/}; around=${around%/*}; find_nearest "${around:-/}"
  case $(setpriv --reuid="$maker" --regid="$maker_group" --init-groups sh -c 'test -w "$1"; a=$?; test -w "$2"; echo "$a$?"' sh "$there" "$p" 2>/dev/null) in
    11) put closed "$1"; put closed_around "$1" ;;
    10) put closed "$1" ;;
    01) put closed_around "$1" ;;
  esac
}
holds_nothing() {
  for e in "$1"/* "$1"/.[!.]* "$1"/..?*; do [ ! -e "$e" ] && [ ! -L "$e" ] || return 1; done
}
one_dir() {
  closed "$1"
  ! unit_is_down || report_place "$1"
  # The folder itself is renamed, measured and held open, not a link to it.
  if [ -L "$1" ]; then
    [ ! -d "$1/member" ] || need "c$1"
    led=$(readlink -f -- "$1")
    [ -z "$led" ] || { put link "$1
$led"; set -- "$led"; ! unit_is_down || report_place "$1"; }
  fi
  report_origin "$1" 2>/dev/null
  [ -d "$1" ] || { [ ! -e "$1" ] || put file "$1"; return; }
  put dir "$1"
  for f in "$1"/*.wal; do [ ! -e "$f" ] || { dirs_of_logs="$dirs_of_logs $1" start_dirs=$start_dirs$1$nl; break; }; done
  ! holds_nothing "$1" || put dir_empty "$1"
  [ ! -d "$1/member" ] || { put dir_member "$1"; start_dirs=$start_dirs$1$nl; data_dirs="$data_dirs
$1"
    f=; for f in "$1"/member/snap/*.snap; do :; done
    [ ! -e "$f" ] || put raft_snapshot "$1
${f##*/}"; }
  ! is_mount "$1" || put dir_mount "$1"
  size=$(du -skc -- "$1/member" "$1"/*.wal 2>/dev/null); size=${size##*
}
  put dir_size "$1
${size%%[!0-9]*}"
  disk=$(stat -f -c '%a %b %S %f %c %d' -- "$1" 2>/dev/null)
  put dir_disk "$1$nl$disk"
  # shellcheck disable=SC2086
  report_usage "$1" $disk
  report_leftovers "$1/member/snap"
  # While the member runs, it is known which process has them open.
  [ "${pid:-0}" != 0 ] || report_holders "$1"
}
on_path() { IFS=:; for d in $PATH; do [ -f "$d/$1" ] && [ -x "$d/$1" ] && { at=$d/$1; break; }; done; unset IFS; }
# The program may belong to etcd's account, so it does not run as root: it could be anything that this account has put there.
exec_as_etcd() {
  switches_user || exec "$@"
  if [ "$runs_as" = "${maker:-}" ]; then
    own=$maker_group
  elif ! own=$(id -g -- "$runs_as"); then
    exec setpriv --no-new-privs --reuid=65534 --regid=65534 --clear-groups "$@"
  fi
  exec setpriv --no-new-privs --reuid="$runs_as" --regid="$own" --init-groups "$@"
}
as_etcd() (exec_as_etcd "$@")
# Starts the binaries in parallel. Call this in a subshell.
print_versions() {
  # Go starts threads for each processor that it may use.
  export GOMAXPROCS=1
  unset ETCDCTL_API
  [ -z "$etcdutl" ] || { "$etcdutl" version & }
  [ -z "$etcdctl" ] || { "$etcdctl" version & }
  [ "${etcd##*/}" != etcd ] || exec_as_etcd env ETCD_UNSUPPORTED_ARCH=arm64 "$etcd" --version | head -n 1
  wait
}
add_version() { case $1 in etcd*[Vv]ersion*) versions_then=${versions_then:+$versions_then$nl}$1 ;; esac; }
# Sets $versions_then to one line for each binary that runs.
read_versions() {
  versions_then=
  each_line add_version "$(print_versions 2>/dev/null)"
  # Before 3.4, etcdctl has no such command by default.
  case $versions_then in *'etcdctl version'*) return 0 ;; esac
  [ -z "$etcdctl" ] || each_line add_version "$("$etcdctl" --version 2>/dev/null)"
}
# Programs are not started for their version again while their files are unchanged.
versions() {
  etcd=$1
  set --
  [ "${etcd##*/}" != etcd ] || set -- "$etcd"
  find_tool etcdutl; etcdutl=$at
  if [ -n "$at" ]; then set -- "$@" "$at"; else execution_facts; fi
  find_tool etcdctl; etcdctl=$at
  [ -z "$at" ] || set -- "$@" "$at"
  [ $# = 0 ] || files_now=$(stat -L -c '%s %d:%i:%Y:%Z %n' -- "$@" 2>/dev/null)
  put programs_now "$files_now"
  if [ -z "$files_now" ] || [ "$files_now" != "$programs_then" ]; then read_versions; fi
  put versions "$versions_then"
}
# Reports how many file descriptors process $1 has open, and their limit.
open_files() {
  set -- "$1" "/proc/$1"/fd/*
  [ -L "$2" ] || return 0
  while read -r _ _ resource most_files _; do
    [ "$resource" != files ] || put open_files "$(($# - 1)) $most_files"
  done <"/proc/$1/limits"
}
running() {
  [ -n "$1" ] && [ "$1" != 0 ] && [ -d "/proc/$1" ] || return
  pute environ <"/proc/$1/environ"
  pute cmdline <"/proc/$1/cmdline"
  s=; read -r s <"/proc/$1/stat"; put stat "${s##*) }"
  read -r s <"/proc/uptime"; put uptime "${s%%.*}"
  put btime "$(sed -n 's/^btime //p' /proc/stat)"
  open_files "$1" 2>/dev/null
}
# Adds the value that follows the last match of pattern $2 in line $3 to $named, after the letter $1.
add_named() {
  case $3 in *$2*) v=${3##*$2} ;; *) return 0 ;; esac
  v=${v#=}; v=${v#[\"\']}
  named=$named$1${v%%[ \"\']*}$nl
}
# Finds all settings in line $1 that may name a directory (`D`) or a config file (`C`). etcdops decides which of them count.
find_named() {
  case $1 in *_DIR* | *-dir* | *CONFIG_FILE* | *-config-file*) ;; *) return 0 ;; esac
  add_named D ETCD_DATA_DIR "$1"
  add_named D '-data-dir[= ]' "$1"
  add_named D ETCD_WAL_DIR "$1"
  add_named D '-wal-dir[= ]' "$1"
  add_named C ETCD_CONFIG_FILE "$1"
  add_named C '-config-file[= ]' "$1"
}
# Adds the directory that line $1 of a config file names to $folders.
add_configured_folder() {
  v=${1#"${1%%[! ]*}"}
  case $v in data-dir:* | wal-dir:*) v=${v#*:} ;; *) return 0 ;; esac
  v=${v#"${v%%[! ]*}"}; v=${v#[\"\']}
  folders=$folders$nl${v%%[\"\']*}
}
# $1 is a line of $named.
follow_named() {
  case $told in *"<$1>"*) return 0 ;; esac
  told="$told<$1>"
  f=${1#?}
  case $1 in
    D/*) folders=$folders$nl$f ;;
    C?*)
      need "r$f"
      [ -f "$f" ] || return 0
      l=$(cat "$f")
      put config "$f$nl$l"
      text=$text$nl$l
      each_line add_configured_folder "$l" ;;
  esac
}
# Reports the config files that $text names, and sets $folders to those that they and the other settings name.
config_files() {
  told= folders= named=
  each_line find_named "$text"
  each_line follow_named "$named"
}
# Requests of the v2 API in the log: from 3.6 on etcd does not start with all of them. Looked for if another program than the one that runs
# will read the log, or if $for_upgrade asks about the next version; not while etcd starts.
v2_entries() {
  case $state in activating | deactivating | reloading) return 0 ;; esac
  # 3.6 accepts the requests that etcd itself writes below /0. 3.7 accepts none.
  v2_path='[^0]'
  case $for_upgrade.$versions_then in
    yes.*'etcd Version: 3.6.'*) v2_path=. ;;
    yes.*'etcd Version: 3.'[345].*) ;;
    *'etcd Version: 3.'[6-9]* | *'etcd Version: 3.'[1-9][0-9]*) [ "${pid:-0}" = 0 ] || [ ! "/proc/$pid/exe" -ef "$binary" ] || return 0 ;;
    *) return 0 ;;
  esac
  set -f; IFS='
'
  for d in $data_dirs; do
    unset IFS; set +f
    snap=
    for f in "$d"/member/snap/*.snap; do [ ! -e "$f" ] || snap=${f##*/}; done
    [ -z "$snap" ] || ! LC_ALL=C grep -qsaE '"Path":"/(1|2/users|2/roles)/' "$d/member/snap/$snap" || put v2_traces yes
    for w in "$d/member/wal" $dirs_of_logs; do
      set -- "$w"/*.wal
      [ -e "$1" ] || continue
      while [ $# -gt 2 ]; do shift; done
      # A quick search first: most logs have none.
      LC_ALL=C grep -qzaE "$(printf '\022(\003GET|\004(QGET|POST|SYNC)|\006DELETE|\003PUT\032..?/%s)' "$v2_path")" "$@" || continue
      ! LC_ALL=C grep -qzaE "$(printf '\022(\003PUT|\004POST)\032..?/[12]')" "$@" || put v2_traces yes
      case $versions_then in *'etcd Version: 3.'[34].*) continue ;; esac
      # Term, index, and the request that begins with an ID, its method and its path.
      { printf '%s\n%s\n' "$w" "$snap"
        v2_matches "$1"
        [ $# = 1 ] || v2_matches "$2"
      } 2>/dev/null | pute v2_entries
    done
  done
  unset IFS; set +f
}
# The first search drops the zeros that fill most of a WAL file, for which -P is slow.
v2_matches() { LC_ALL=C grep -zaE '(GET|PUT|POST|DELETE|SYNC)'"$(printf '\032')" "$1" | LC_ALL=C grep -zaoP '\x10[^\x00]{1,5}\x18[^\x00]{1,10}\x22[^\x00]{1,3}\x08[\x80-\xff]{1,9}[\x01-\x7f]\x12[\x03-\x06](QGET|GET|PUT|POST|DELETE|SYNC)\x1a[^\x00]{0,40}' | tail -c 65536; }
# Reports requirement $1 if the command $2 fails. Only then is it repeated in a subshell, for its message.
probe_tool() {
  eval "$2" >/dev/null 2>&1 || said=$(eval "$2" 2>&1 >/dev/null) || put unmet_requirement "$1$nl$said"
}
# Sets $me to the effective UID.
find_own_uid() { while read -r field _ me _; do [ "$field" != Uid: ] || break; done </proc/self/status; }
# An unknown UID may be that of root, which must not run etcd's binary.
switches_user() { find_own_uid; [ -n "$runs_as" ] && [ "${me:-0}" = 0 ]; }
# The kernel takes a while to list its listeners, so this runs in parallel.
op_inspect() {
  # Listening sockets, then the addresses of the host, unless etcd may listen on others, too.
  awk -v test_sockets="$(list_test_sockets)" 'FILENAME ~ /fib_trie/ { if ($2 == "host" && $3 == "LOCAL") print "address", a; if ($1 == "|--") a = $2; next }
    FILENAME ~ /nonlocal/ { if ($1 == 1) print "any"; next }
    FILENAME ~ /if_inet6/ { print "address", $1; next }
    index(test_sockets, "[" $10 "]") { next }
    $4 == "0A" && !s[$2]++ { print $2; print "socket", $2 "=" $10 }' /proc/net/tcp /proc/net/fib_trie /proc/sys/net/ipv4/ip_nonlocal_bind /proc/net/tcp6 /proc/net/if_inet6 2>/dev/null |
    { exec 6<&0 </dev/null; inspect; }
}
inspect() {
  binary=; pid=; text=; maker=; runs_as=; files_now=; data_dirs=; dirs_of_logs=; state=
  needs=$nl; start_dirs=; server=; fragment=; engine=; open_inodes=
  put clock "$(date +%s.%N)"
  facts
  [ -z "${peer_urls:-}" ] || start_probes
  eval "${tool_probes:-}"
  running "$pid"
  if [ "${pid:-0}" != 0 ]; then
    text=$text$nl$(tr '\0' '\n' 2>/dev/null <"/proc/$pid/environ")
    text=$text$nl$(tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline")
  fi
  find_program
  config_files
  told=
  set -f; IFS='
'
  for d in $folders $dirs; do
    unset IFS; set +f
    # Named as etcdops names it.
    while :; do case $d in ?*/) d=${d%/} ;; *) break ;; esac; done
    case $told in *"<$d>"*) continue ;; esac
    told="$told<$d>"
    case $d in /?*) one_dir "$d" ;; esac
  done
  unset IFS; set +f
  directory_facts
  listen=$(cat <&6)
  put listen "$listen"
  start_needs
  (identify_service; boot_facts) 2>/dev/null
  # Only the inspection itself has the functions for kubelet.
  if command -v api_server_facts >/dev/null && may_have_kubelet; then (api_server_facts); fi
  traces
  versions "$binary"
  v2_entries
  database_facts
  for f in curl openssl bash; do ! command -v "$f" >/dev/null || put program "$f"; done
  for f in "$ours"/*.settings; do
    [ ! -e "$f" ] || { n=${f##*/}; n=${n%.settings}; override_counts "$n" || continue; put override "$n
$(cat "$f")"; }
  done
  for f in "$ours"/*.lease; do [ ! -e "$f" ] || { n=${f##*/}; put lease "${n%.lease} $(cat "$f")"; }; done
  ! again_armed || put starts_again yes
  [ "${with_leftovers:-}" != yes ] || put_output leftovers all_leftovers own
  put clock "$(date +%s.%N)"
  put inspected yes
}
