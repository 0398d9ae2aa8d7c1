# Reports what a fresh start of etcd needs, and a running etcd no longer does. Extra processes run only to explain a fault.
# Adds a path that etcd must be able to use. The first character of $1 is the use: read (r), read as a TLS file (t), read and write (w),
# write in a directory (d), enter a directory (c), execute (x), or append to a log (l).
need() {
  case $1 in [rtwdcxl]/*) ;; *) return 0 ;; esac
  case $needs in *"$nl$1$nl"*) ;; *) needs=$needs$1$nl ;; esac
}
# Runs $1 once for each line of $2.
each_line() {
  set -f; IFS=$nl
  # shellcheck disable=SC2086
  set -- "$1" $2
  unset IFS; set +f
  action=$1; shift
  for item; do set -- "$action"; "$action" "$item"; action=$1; done
}
# Reads one line of the unit. The files are read instead of systemd's properties, which are outdated until the next daemon-reload.
unit_line() {
  v=${1#*=}; v=${v%"${v##*[![:space:]]}"}
  case $1 in
    User=*) case $v in *[%\"\']*) account=$runs_as ;; *) account=$v ;; esac ;;
    Group=*) case $v in *[%\"\']*) primary= ;; *) primary=$v ;; esac ;;
    SupplementaryGroups=*) extra=${v:+$extra $v} ;;
    WorkingDirectory=*) workdir=$v ;;
    ExecStart=*) start=${v%%[[:space:]]*} ;;
    ExecStartPre=*) commands=${v:+$commands$nl${v%%[[:space:]]*}}; prepared=yes ;;
    StateDirectory=?* | LogsDirectory=?* | RuntimeDirectory=?* | LoadCredential*=?*) prepared=yes ;;
    StandardOutput=*) output=$v ;;
    StandardError=*) errors=$v ;;
    DynamicUser=[yt1]* | DynamicUser=on | AmbientCapabilities=*CAP_DAC_*) unrestricted=yes ;;
    RootDirectory=?* | RootImage=?* | BindPaths=?* | BindReadOnlyPaths=?*) put private_paths yes ;;
  esac
}
# systemd may run these commands as root, so only their presence counts. A leading dash makes a command optional.
pre_command() {
  f=${1#[+!@:]}
  case $f in /*[%\$\\]*) ;; /*) if [ ! -f "$f" ]; then unusable "x$f" missing "$f"; elif [ ! -x "$f" ]; then unusable "x$f" not-executable "$f"; fi ;; esac
}
unit_needs() {
  each_line unit_line "$text"
  [ -z "$prepared" ] || put prepared yes
  [ -e "$fragment" ] || put unit_deleted "$fragment"
  for f in /etc /run; do
    [ ! -L "$f/systemd/system/$unit.service" ] || [ ! -c "$f/systemd/system/$unit.service" ] || put unit_masked "$unit.service"
  done
  each_line pre_command "$commands"
  for f in "$output" "$errors"; do
    case $f in *%*) ;; file:/*/* | append:/*/* | truncate:/*/*) f=${f#*:}; [ -d "${f%/*}" ] || unusable "o$f" missing "${f%/*}" ;; esac
  done
  # The user in a container is not the unit's.
  case $start in [+!]*) unrestricted=yes ;; esac
  [ -z "$engine$unrestricted" ] || account='' primary='' extra=''
  case $start in *[%\$\\]*) ;; *) need "x${start#[-+!@:]}" ;; esac
  case $workdir in *[%\"\']*) ;; *) need "c$workdir" ;; esac
}
# Adds the paths in line $1 that follow a setting for a TLS file or a log. $use is that of the last setting, because a
# list can continue on the next line.
add_named_needs() {
  case ${1#"${1%%[![:blank:]]*}"} in '#'*) return 0 ;; esac
  set -f; IFS="[] 	=:,\"'"
  # shellcheck disable=SC2086
  set -- $1
  unset IFS; set +f

  for word; do
    # A carriage return may end the line.
    word=${word%[[:space:]]}
    case $use:$word in
      *: | l:- | l:default | l:stdout | l:stderr) ;;
      l:/*) need "l$word" ;;
      t:/*) need "t$word"; use= ;;
      :/*) ;;
      *CERT[-_]FILE | *KEY[-_]FILE | *CA[-_]FILE | *CRL[-_]FILE) use=t ;;
      *cert[-_]file | *key[-_]file | *ca[-_]file | *crl[-_]file | *:priv-key | *:pub-key) use=t ;;
      *LOG[-_]OUTPUTS | *log[-_]outputs) use=l ;;
      *) use= ;;
    esac
  done
}
# Finds certificates, keys and log files in the settings. etcdops decides which of them count.
named_needs() {
  case $text in *_FILE* | *-file* | *-key=* | *LOG_OUTPUTS* | *log-outputs*) ;; *) return 0 ;; esac
  use=
  each_line add_named_needs "$text"
}
# Replaces the subshell with a shell script that runs as etcd's user.
as_account() {
  if [ -z "$account" ] || [ "$me" != 0 ]; then exec sh -c "$@"; fi
  exec setpriv --reuid="$account" --regid="${primary:-$own_group}" "$groups" sh -c "$@"
}
# Sets the groups of etcd's user. Fails if the user or a group does not exist.
find_groups() {
  groups=--init-groups own_group=${maker_group:-}
  if [ "$account" != "$maker" ] && ! own_group=$(id -g -- "$account" 2>/dev/null); then
    # A numeric ID needs no account.
    case $account in *[!0-9]*) put no_account "user $account"; return 1 ;; esac
    groups=--clear-groups own_group=$account
  fi
  [ -n "$extra" ] || return 0
  groups=--groups=$(id -G -- "$account" | tr ' ' ,)
  for f in $extra; do
    v=$(getent group "$f") || { put no_account "group $f"; return 1; }
    v=${v#*:*:}; groups=$groups,${v%%:*}
  done
}
# $1: the need, $2: the fault, $3: the path that causes it.
unusable() { put unusable "$1$nl$2$nl$3$nl$(stat -L -c '%U %a' -- "$3" 2>/dev/null)"; }
explain_need() {
  f=${1#?}
  case $1 in l*) [ -e "$f" ] || f=${f%/*} ;; esac
  if [ "$me" = 0 ] && [ ! -e "$f" ]; then unusable "$1" missing "$f"; return; fi
  # shellcheck disable=SC2016
  at=$(as_account 'for rest; do
      p= rest=${rest#/}
      while [ "${rest#*/}" != "$rest" ]; do
        p=$p/${rest%%/*} rest=${rest#*/}
        [ -d "$p" ] || break
        [ -x "$p" ] || { printf %s "$p"; exit; }
      done
    done' sh "$f" "$(readlink -f -- "$f")")
  if [ -n "$at" ]; then unusable "$1" closed "$at"; return; fi
  if [ ! -e "$f" ]; then unusable "$1" missing "$f"; return; fi
  case $me$1 in
    0[wdl]*)
      if [ ! -w "$f" ]; then
        case $(findmnt -n -o OPTIONS -T "$f" 2>/dev/null | tail -n 1) in
          rw*) unusable "$1" immutable "$f" ;;
          *) unusable "$1" read-only "$(findmnt -n -o TARGET -T "$f" 2>/dev/null | tail -n 1)" ;;
        esac
        return
      fi ;;
    *x/*) [ -x "$f" ] || { unusable "$1" not-executable "$f"; return; } ;;
  esac
  unusable "$1" denied "$f"
}
# Tests all needs in one process.
test_needs() {
  put needs "$needs"
  if [ "$me" != 0 ]; then
    [ -n "$is_own" ] || return 0
  elif [ -n "$account" ]; then
    find_groups || return 0
  fi
  # shellcheck disable=SC2016
  failed=$(as_account 'set -f; IFS=$2
    for n in $1; do
      f=${n#?}
      case $n in
        [rt]*) [ -r "$f" ] ;;
        w*) [ -r "$f" ] && [ -w "$f" ] ;;
        d*) [ -r "$f" ] && [ -w "$f" ] && [ -x "$f" ] ;;
        [cx]*) [ -x "$f" ] ;;
        l*) if [ -e "$f" ]; then [ -w "$f" ]; else [ -w "${f%/*}/." ]; fi ;;
      esac || printf "%s\n" "$n"
    done
    echo tested' sh "$needs" "$nl" 2>/dev/null)
  case $failed in
    *tested) put needs_tested "${account:-root}"; each_line explain_need "${failed%tested}" ;;
    *) [ -z "$primary" ] || getent group "$primary" >/dev/null || put no_account "group $primary" ;;
  esac
}
# Prints the certificates in the files, and which private key belongs to which certificate. No part of a key is printed.
# RSA keys and most EC keys contain their public key, so a part of the certificate's public key is searched in them.
read_pem() {
  exec awk 'function hex(text,   i, digit, bits, count, out) {
      for (i = 1; i <= length(text); i++) {
        digit = index("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/", substr(text, i, 1))
        if (!digit) continue
        bits = bits * 64 + digit - 1; count += 6
        if (count >= 8) { count -= 8; out = out sprintf("%02x", int(bits / 2 ^ count)); bits %= 2 ^ count }
      }
      return out
    }
    FNR == 1 { print "file " FILENAME; block = "" }
    { sub(/[ \t\r]+$/, "") }
    /^-----BEGIN / { block = /BEGIN CERTIFICATE-/ ? "certificate" : /PRIVATE KEY-/ && !/ENCRYPTED/ ? "key" : ""; body = ""; next }
    /^-----END / {
      if (block == "certificate") {
        print "certificate " body
        if (!(FILENAME in public)) {
          body = hex(body)
          public[FILENAME] = match(body, /2a864886f70d0101010500|2a8648ce3d020106/) ? substr(body, RSTART + 56, 64) : "other"
        }
      }
      if (block == "key" && !(FILENAME in key)) { key[FILENAME] = hex(body); print "key " FILENAME }
      block = ""
    }
    /[^A-Za-z0-9+\/=]/ { block = "" }
    block != "" { body = body $0 }
    END {
      for (k in key) {
        if (length(key[k]) < 1000 && key[k] !~ /a1(44|64|8189)03(42|62|8186)0004/) continue
        print "compared " k
        for (c in public) if (index(key[k], public[c])) print "pair " k "\t" c
      }
    }' "$@" 2>/dev/null
}
# Compares a key that `read_pem` could not, such as an Ed25519 key.
compare_key() {
  case $1 in 'key '*) key=${1#key } ;; *) return 0 ;; esac
  case $pem$nl in *"${nl}compared $key$nl"*) return 0 ;; esac
  public=$(openssl pkey -in "$key" -passin pass: -pubout 2>/dev/null) || return 0
  pem="$pem${nl}compared $key"
  while IFS= read -r f; do
    case $f in t*) [ ! -f "${f#t}" ] || [ "$(openssl x509 -in "${f#t}" -noout -pubkey 2>/dev/null)" != "$public" ] || pem="$pem${nl}pair $key	${f#t}" ;; esac
  done <<END
$needs
END
}
tls_files() {
  set -f; IFS=$nl
  set --
  for f in $needs; do case $f in t*) [ ! -f "${f#t}" ] || [ ! -r "${f#t}" ] || set -- "$@" "${f#t}" ;; esac; done
  unset IFS; set +f
  [ $# != 0 ] || return 0
  pem=$(read_pem "$@") || return 0
  each_line compare_key "$pem"
  for f; do pem="read $f$nl$pem"; done
  put pem "$pem"
}
# Sets $server to the process that has the data open. The main process may be a script that started etcd.
find_server() {
  [ -z "$server" ] || return 0
  [ "${pid:-0}" != 0 ] || return 0
  server=$pid
  set -- "$pid"
  while [ $# != 0 ]; do
    v='' children=''
    { read -r v <"/proc/$1/comm"; read -r children <"/proc/$1/task/$1/children"; } 2>/dev/null
    if [ "$v" = etcd ]; then server=$1; [ "$1" = "$pid" ] || put wrapped yes; return; fi
    shift
    # shellcheck disable=SC2086
    set -- "$@" $children
  done
}
list_data() {
  for f in "$1/member/snap/db" "$1"/member/wal/*.wal "$1"/*.wal; do [ ! -s "$f" ] || on_disk=$on_disk$f$nl; done
}
data_needs() {
  for f in "$1" "$1/member" "$1/member/snap" "$1/member/wal"; do [ ! -d "$f" ] || need "d$f"; done
}
file_need() { need "w$1"; }
is_open_as() {
  # shellcheck disable=SC3013
  [ ! "$descriptor" -ef "$1" ] || { held=$held$1$nl; found=$1; }
}
# Whether $1, such as `socket:[123]`, is among the listening sockets. Sets $inode to its number.
is_listening() {
  inode=${1#*\[}; inode=${inode%\]}
  case $listen$nl in *"=$inode$nl"*) ;; *) return 1 ;; esac
}
# $1: a descriptor of etcd, a space, and the name of its file.
open_file() {
  descriptor=${1%% *} found='' v=${1#* }
  case $v in
    socket:*) ! is_listening "$v" || sockets="$sockets $inode"; return ;;
    # A defragmentation, and the first WAL of a new member.
    */db.tmp* | *.tmp/0*.wal) return ;;
  esac
  each_line is_open_as "$on_disk"
  case ${v##*/} in db*) [ -z "$found" ] || holds_db=yes ;; *) holds_wal=$descriptor; [ -n "$found" ] || stray_wal=yes ;; esac
  [ -n "$found" ] || stray=$stray$v$nl
}
# Compares the files that etcd has open with those on the disk, by device and inode. etcd keeps every WAL file open that it still needs.
# Also finds etcd's listening sockets.
compare_files() {
  on_disk='' held='' stray='' sockets='' holds_db='' holds_wal='' stray_wal='' open=''
  set -- -lname 'socket:*' -o -lname '*/snap/db*' -o -lname '*/0???????????????-????????????????.wal*'
  [ -z "$server" ] || open=$(find "/proc/$server/fd" -maxdepth 1 \( "$@" \) -printf '%p %l\n' 2>/dev/null)
  each_line list_data "$start_dirs"
  each_line open_file "$open"
  [ -z "$holds_wal" ] || { [ -n "$holds_db" ] && [ -z "$stray_wal" ]; }
}
print_wal_head() { printf '%s\n' "${1%/*}"; exec head -c 128 -- "$1"; }
# Each WAL file begins with the IDs of its member and its cluster.
report_wal_head() {
  for f in "$1"/member/wal/*.wal "$1"/*.wal; do
    [ ! -f "$f" ] || { put_output wal_head print_wal_head "$f" 2>/dev/null; break; }
  done
}
data_files() {
  find_server
  # etcd replaces or deletes an open file for a moment when it defragments, receives a snapshot, or rotates or purges its WAL.
  tries=0
  until compare_files || [ -z "$start_dirs" ] || [ $tries = 2 ]; do tries=$((tries + 1)); sleep 0.15; done
  if [ -n "$holds_wal" ]; then
    put_output open_wal_head head -c 128 -- "$holds_wal" 2>/dev/null
  else
    each_line report_wal_head "$start_dirs"
  fi
  each_line data_needs "$start_dirs"
  each_line file_need "$on_disk"
  [ "$me" = 0 ] || [ -n "$is_own" ] || return 0
  put on_disk "$on_disk"
  [ -n "$holds_wal" ] || return 0
  put held "$held"
  put stray "$stray"
  put own_sockets "$sockets"
  [ -n "$holds_db" ] || put mapped "$(sed -n 's|^[^ ]* r--s [^/]*/|/|p' "/proc/$server/maps" 2>/dev/null)"
}
# Whether process $1 has begun to exit. The kernel then sets PF_EXITING in the ninth field of its status.
is_exiting() {
  read -r process_status <"/proc/$1/stat" || return 0
  # shellcheck disable=SC2086
  set -- ${process_status##*) }
  [ $(($7 & 4)) != 0 ]
}
# Reports process $1 if it is an etcd that neither a service nor a container runs.
outside_unit() {
  [ -n "$fragment" ] && [ "$(cat "/proc/$1/comm")" = etcd ] || return 0
  [ "$(readlink "/proc/$1/ns/pid")" = "$(readlink /proc/self/ns/pid)" ] || return 0
  case $(sed -n 's/^0:://p; s/^[0-9]*:name=systemd://p' "/proc/$1/cgroup" | head -n 1) in
    */ssh*.service | */cron*.service | */*getty@*.service) ;;
    *.service) return 0 ;;
  esac
  # An etcd in a crash loop may have exited by now, and then no longer shows the control group of its unit.
  ! is_exiting "$1" || return 0
  put outside_unit "$1 $(stat -c %U "/proc/$1")"
}
start_needs() {
  account='' primary='' extra='' workdir='' start='' commands='' prepared='' output='' errors='' unrestricted='' me='' is_own=''
  find_own_uid
  # A playground member has no unit, and belongs to the user who inspects it.
  # shellcheck disable=SC3067
  if [ -O "/proc/${pid:-0}" ] || [ -O "$folder/argv" ]; then is_own=yes; fi
  [ -z "$fragment" ] || unit_needs
  need "x$binary"
  named_needs
  each_line need "$dirs"
  data_files
  test_needs
  tls_files
  [ -n "$engine" ] || [ "${binary##*/}" != etcd ] || put binary "$binary"
}
