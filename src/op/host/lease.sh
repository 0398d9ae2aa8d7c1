# Runs on the host when the time is up, whether the bastion lives or not: the override goes, then etcd is restarted, but only
# while this member and all other voters are healthy and no run is active on the cluster; otherwise it is tried again.
# Nothing here writes to the cluster: where the v2 API is on, GET /health would, and so would `etcdctl endpoint health`.
has() { command -v "$1" >/dev/null; }
# On its peer port etcd accepts HTTP/2, but does not speak it.
fetch() { curl --http1.1 -s -f -m 5 "$@"; }
# Certificates that no authority vouches for are recognised by their keys, as seen when the timer was armed. curl compares them before it
# sends anything; a key that does not exist makes it name the one that it found.
no_key=sha256//AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=
key() { curl -k -s -v -m 5 -o /dev/null --pinnedpubkey "$no_key" "$1" 2>&1 | sed -n 's|.*public key hash: \(sha256//[A-Za-z0-9+/=]*\).*|\1|p'; }
show_keys() {
  [ "$by_key" = yes ] || return 0
  keys=$no_key
  for url in "$own_client" "$own_peer"; do see_key "$url"; done
  [ "$keys" != "$no_key" ] || return 1
  [ "$way" = put ] || for url in $(eval "fetch $peer_tls \"\$own_peer/members\"" | tr '{' '\n' | grep '"clientURLs":\["' | sed 's/.*"clientURLs":\["//; s/"\].*//; s/","/ /g'); do see_key "$url"; done
  printf '%s' "$keys"
}
see_key() { case $1 in https:*) seen=$(key "$1"); [ -z "$seen" ] || keys="$keys;$seen" ;; esac; }
# The answer of a member, requested with the client's certificates or with the peer's.
metrics() { eval "fetch $client_tls \"\$1/metrics\"" || eval "fetch $peer_tls \"\$1/metrics\""; }
# ID and commit index of a member that knows a leader and has applied nearly all of it.
committed() {
  metrics "$1" | awk '
    $1 ~ /^etcd_server_id[{]/ { id = $1 }
    $1 == "etcd_server_has_leader" { leader = $2 }
    $1 == "etcd_server_proposals_committed_total" { committed = $2 }
    $1 == "etcd_server_proposals_applied_total" { applied = $2 }
    END { if (id == "" || leader != 1 || committed - applied > 5000) exit 1; printf "%s %d\n", id, committed }'
}
# The URLs that a member advertises, without loopback addresses if there are others: those lead back to this host, whichever member advertises them.
elsewhere() {
  for url in "$@"; do
    case $url in *://127.* | *://localhost[:/]* | *://'[::1]'*) [ $# = 1 ] || continue ;; esac
    echo "$url"
  done
}
by_curl() {
  list=$(eval "fetch $peer_tls \"\$own_peer/members\"") || return 1
  voters=$(printf '%s' "$list" | tr '{' '\n' | grep '"peerURLs"' | grep -v '"isLearner":true')
  [ -n "$voters" ] || return 1
  found=
  while read -r voter; do
    case $voter in *'"clientURLs":["'*) ;; *) return 1 ;; esac
    one=
    for url in $(elsewhere $(printf '%s' "$voter" | sed 's/.*"clientURLs":\["//; s/"\].*//; s/","/ /g')); do
      one=$(committed "$url") && break
    done
    [ -n "$one" ] || return 1
    found="$found$one
"
  done <<EOF
$voters
EOF
  # Each answer is from another member, and none is far behind the others.
  printf '%s' "$found" | sort -k 2n | awk 'NR == 1 { least = $2 } s[$1]++ { twice = 1 } END { exit twice || $2 - least > 5000 }'
}
# A read through the quorum, at each voter. A read that is refused for lack of permission has reached the quorum, too.
by_etcdctl() {
  list=$(eval "\"\$etcdctl\" $client_tls --endpoints=\"\$own_client\" member list -w simple" 2>/dev/null) || return 1
  voters=$(printf '%s\n' "$list" | grep -v ', true$')
  [ -n "$voters" ] || return 1
  [ "$(printf '%s\n' "$voters" | grep -c ', started, ')" = "$(printf '%s\n' "$voters" | grep -c .)" ] || return 1
  urls=$(printf '%s\n' "$voters" | sed -n 's/.*, \([^ ]*\), \(true\|false\)$/\1/p' | while read -r own; do elsewhere $(printf '%s' "$own" | tr , ' ') | head -n 1; done)
  [ -z "$(printf '%s\n' "$urls" | sort | uniq -d)" ] || return 1
  for url in $urls; do
    said=$(eval "\"\$etcdctl\" $client_tls --endpoints=\"\$url\" get etcdops --limit=1" 2>&1) && continue
    case $said in *'permission denied'* | *'user name is empty'*) ;; *) return 1 ;; esac
  done
}
healthy() { if has curl; then by_curl; else by_etcdctl; fi 2>/dev/null; }
# etcd may require a client certificate while only the peer's is configured.
put_level() { put_by "$client_tls" "$openssl_client_tls" || put_by "$peer_tls" "$openssl_peer_tls"; }
put_by() {
  body="{\"Level\":\"$level\"}"
  if has curl; then
    eval "fetch $1 -X PUT -d \"\$body\" \"\$own_client/config/local/log\""
    return
  fi
  place=${own_client#*://}
  place=${place%%/*}
  # openssl checks the name only if it is given one.
  who=${place%:*}; who=${who#[}; who=${who%]}
  case $who in *:*) is=ip ;; *[!0-9.]*) is=hostname ;; *) is=ip ;; esac
  ask() { printf 'PUT /config/local/log HTTP/1.0\r\nHost: %s\r\nContent-Length: %s\r\n\r\n%s' "$place" "${#body}" "$body"; }
  case $own_client in
    https:*) ask | eval "timeout 5 openssl s_client -quiet -verify 9 -verify_return_error -verify_$is \"\$who\" -connect \"\$place\" $2" 2>/dev/null ;;
    *) ask | timeout 5 bash -c 'p=${1##*:} h=${1%:*}; h=${h#[}; exec 3<>"/dev/tcp/${h%]}/$p"; cat >&3; head -n 1 <&3' bash "$place" ;;
  esac | head -n 1 | grep -q '^HTTP/1.[01] 20[04] '
}
# Gives up after six hours. The lease's file records this until it is removed.
give_up() { date -u +%Y-%m-%dT%H:%M:%SZ >>"$ours/$name.lease"; exit 1; }
give_back_level() {
  n=0
  until put_level; do n=$((n + 1)); [ $n -lt 720 ] || give_up; sleep 30; done
}
# Hosts that wait for the same would find each other well at the same time, and restart together: by the clock each has a turn of its own.
# It is that of the machine which armed them all.
since_turn() { echo $((($(date +%s) - ${skew:-0} + round - turn) % round)); }
undisturbed() { find_marker; [ ! -s "$marker" ] && healthy; }
# A check that took long may end in the next host's turn.
in_turn() { sleep $(((round - $(since_turn)) % round)); undisturbed && [ "$(since_turn)" -lt 10 ]; }
if [ "$1" = keys ]; then show_keys; exit; fi
if [ "$way" = put ]; then
  give_back_level
else
  op_drop_override
  n=0
  until in_turn; do n=$((n + round)); [ $n -lt 21600 ] || give_up; sleep 10; done
  as_judged || give_up
  op_restart
  end_patience timer
fi
rm -f "$ours/$name.lease" "$ours/$name.lease.sh" "$ours/$name.lease.pid"
