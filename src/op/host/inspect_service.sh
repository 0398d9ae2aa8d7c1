# Reports raw facts about the service at once; etcdops interprets them. It runs often, so it starts as few programs as possible.
# Sets $holders to the PIDs of the processes that have files in $1 open. Queries of etcdops do not count, because they
# only read and can run at any time.
find_holders() {
  need_find
  # Compared by device and inode, so that links, bind mounts and containers do not hide a process.
  holders=$({ find "$1" -maxdepth 4 -printf 'D %D:%i\n'
    find -L /proc/[0-9]*/fd -maxdepth 1 \( -type f -o -type d \) -printf 'P %D:%i %h\n'
  } 2>/dev/null | awk '$1 == "D" { s[$2] = 1; next } s[$2] && $3 != "/proc" { split($3, a, "/"); print a[3] }' | sort -un |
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
  case $(setpriv --reuid="$maker" --regid="$group" --init-groups sh -c 'test -w "$1"; a=$?; test -w "$2"; echo "$a$?"' sh "$there" "$p" 2>/dev/null) in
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
  put dir_disk "$1
$(stat -f -c '%a %b %S %f %c %d' -- "$1" 2>/dev/null)"
  # etcd leaves its new database behind if a defragmentation fails. A process has it open while one runs.
  for f in "$1"/member/snap/db.tmp.*; do
    [ -f "$f" ] || continue
    size=$(stat -c '%d:%i %s' -- "$f")
    find -L /proc/[0-9]*/fd -maxdepth 1 -type f -printf '%D:%i\n' 2>/dev/null | grep -qxF "${size% *}" || put defrag_left "$f
${size#* }"
  done
  # While the member runs, it is known which process has them open.
  [ "${pid:-0}" != 0 ] || report_holders "$1"
}
on_path() { IFS=:; for d in $PATH; do [ -f "$d/$1" ] && [ -x "$d/$1" ] && { at=$d/$1; break; }; done; unset IFS; }
# The program may belong to etcd's account, so it does not run as root: it could be anything that this account has put there.
as_etcd() {
  if ! switches_user; then "$@"; return; fi
  own=$(id -g -- "$runs_as") || { setpriv --no-new-privs --reuid=65534 --regid=65534 --clear-groups "$@"; return; }
  setpriv --no-new-privs --reuid="$runs_as" --regid="$own" --init-groups "$@"
}
tell_versions() {
  {
    [ "${1##*/}" != etcd ] || as_etcd env ETCD_UNSUPPORTED_ARCH=arm64 "$1" --version | head -n 1 &
    "$etcdutl" version | head -n 1 &
    env -u ETCDCTL_API "$etcdctl" version | grep -i 'etcdctl version' || "$etcdctl" --version | head -n 1 &
    wait
  } 2>/dev/null
}
# Programs are not started for their version again while their files are unchanged.
versions() {
  etcd=$1
  set --
  [ "${etcd##*/}" != etcd ] || set -- "$etcd"
  find_tool etcdutl; etcdutl=${at:-etcdutl}
  if [ -n "$at" ]; then set -- "$@" "$at"; else execution_facts; fi
  find_tool etcdctl; etcdctl=${at:-etcdctl}
  [ -z "$at" ] || set -- "$@" "$at"
  [ $# = 0 ] || files_now=$(stat -L -c '%s %d:%i:%Y:%Z %n' -- "$@" 2>/dev/null)
  put programs_now "$files_now"
  if [ -z "$files_now" ] || [ "$files_now" != "$programs_then" ]; then versions_then=$(tell_versions "$etcd"); fi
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
# All settings that may name a folder (`D`) or a config file (`C`); etcdops decides which of them count.
named() {
  set -- 's/.*ETCD_' '=\{0,1\}["'\'']\{0,1\}\([^ "'\'']*\).*/' 's/.*--\{0,1\}' '[= ]["'\'']\{0,1\}\([^ "'\'']*\).*/'
  sed -n "h;${1}DATA_DIR${2}D\1/p;g;${3}data-dir${4}D\1/p;g;${1}WAL_DIR${2}D\1/p;g;${3}wal-dir${4}D\1/p;g;${1}CONFIG_FILE${2}C\1/p;g;${3}config-file${4}C\1/p"
}
# Reports the config files that $text names, and sets $folders to those that they and the other settings name.
config_files() {
  told= folders=
  set -f; IFS='
'
  for l in $(printf '%s\n' "$text" | named); do
    unset IFS; set +f
    case $told in *"<$l>"*) continue ;; esac
    told="$told<$l>"
    f=${l#?}
    case $l in
      D/*) folders="$folders
$f" ;;
      C?*) need "r$f"; [ ! -f "$f" ] || { l=$(cat "$f"); put config "$f
$l"; text="$text
$l"; folders="$folders
$(printf '%s\n' "$l" | sed -n 's/^ *\(data\|wal\)-dir: *["'\'']\{0,1\}\([^"'\'']*\).*/\2/p')"; } ;;
    esac
  done
  unset IFS; set +f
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
# Reports requirement $1 if the command $2 fails.
probe_tool() { said=$(eval "$2" 2>&1 >/dev/null) || put unmet_requirement "$1$nl$said"; }
switches_user() { [ -n "$runs_as" ] && [ "$(id -u)" = 0 ]; }
# The kernel takes a while to list its listeners, so this runs in parallel.
op_inspect() {
  # Listening sockets, then the addresses of the host, unless etcd may listen on others, too.
  awk 'FILENAME ~ /fib_trie/ { if ($2 == "host" && $3 == "LOCAL") print "address", a; if ($1 == "|--") a = $2; next }
    FILENAME ~ /nonlocal/ { if ($1 == 1) print "any"; next }
    FILENAME ~ /if_inet6/ { print "address", $1; next }
    $4 == "0A" && !s[$2]++ { print $2; print "socket", $2 "=" $10 }' /proc/net/tcp /proc/net/fib_trie /proc/sys/net/ipv4/ip_nonlocal_bind /proc/net/tcp6 /proc/net/if_inet6 2>/dev/null |
    { exec 6<&0 </dev/null; inspect; }
}
inspect() {
  binary=; pid=; text=; maker=; runs_as=; files_now=; data_dirs=; dirs_of_logs=; state=
  needs=$nl; start_dirs=; server=; fragment=; engine=
  facts
  [ -z "${peer_urls:-}" ] || start_probes
  eval "${tool_probes:-}"
  running "$pid"
  [ "${pid:-0}" = 0 ] || text="$text
$({ tr '\0' '\n' <"/proc/$pid/environ"; tr '\0' ' ' <"/proc/$pid/cmdline"; } 2>/dev/null)"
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
  (identify_service) 2>/dev/null
  (boot_facts) 2>/dev/null
  # Only the inspection itself has the functions for kubelet.
  ! command -v api_server_facts >/dev/null || (api_server_facts)
  traces
  versions "$binary"
  v2_entries
  for f in curl openssl bash; do ! command -v "$f" >/dev/null || put program "$f"; done
  for f in "$ours"/*.settings; do
    [ ! -e "$f" ] || { n=${f##*/}; n=${n%.settings}; override_counts "$n" || continue; put override "$n
$(cat "$f")"; }
  done
  for f in "$ours"/*.lease; do [ ! -e "$f" ] || { n=${f##*/}; put lease "${n%.lease} $(cat "$f")"; }; done
  ! again_armed || put starts_again yes
  [ "${with_leftovers:-}" != yes ] || all_leftovers own | pute leftovers
  put inspected yes
}
