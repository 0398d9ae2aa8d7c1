# Why the other side refused, from `…:tlsv1 alert unknown ca:…:SSL alert number 48`: only the first alert has words.
refusal() {
  said=$(printf '%s\n' "$1" | sed -n 's/.* alert \([a-z][a-z ]*\):.*/\1/p' | head -n 1)
  case $said in
    'unknown ca') echo 'the authority that issued it is not trusted there' ;;
    '') reason "$1" ;;
    *) printf '%s\n' "$said" ;;
  esac
}
by_openssl() {
  set -- -quiet -no_ign_eof -verify_return_error -connect "$target"
  case $address in *:* | *[!0-9.]*) ;; *) set -- "$@" -verify_ip "$address" ;; esac
  case $address in *:*) set -- "$@" -verify_ip "$address" ;; *[!0-9.]*) set -- "$@" -servername "$address" -verify_hostname "$address" ;; esac
  [ -z "$ca" ] || set -- "$@" -CAfile "$ca" -no-CApath
  [ -z "$cert" ] || set -- "$@" -cert "$cert" -key "$key"
  seen=$(mktemp -d -p /dev/shm 2>/dev/null || mktemp -d) || trouble 'there is no room for a temporary file'
  exec 4<>"$seen/said" && rm -rf -- "$seen"
  # openssl ends with its input, which must stay open until there is an answer or a refusal; etcd itself may close only after 5 s.
  { printf 'GET /version HTTP/1.0\r\nHost: peer\r\n\r\n'
    left=20
    until grep -q -e etcdserver -e noisrev/ -e error -e errno /proc/self/fd/4 || [ $left = 0 ]; do sleep 0.02; left=$((left - 1)); done
  } | timeout 6 openssl s_client "$@" >&4 2>&1; code=$?
  out=$(cat /proc/self/fd/4)
  case $out in
    *etcdserver* | *noisrev/*) good=yes ;;
    *'verify error'*) why="the certificate shown there is not accepted: $(printf '%s\n' "$out" | sed -n 's/.*verify error:num=[0-9]*://p' | head -n 1)" ;;
    *' alert '*) why="the peer certificate of this host is not accepted there: $(refusal "$out")" ;;
    *'verify return:1'*) [ $code != 0 ] || good=yes; why="the handshake did not end" ;;
    *refused* | *errno=111*) refused=yes; why='Connection refused' ;;
    *) why=$(reason "$out") ;;
  esac
}
by_curl() {
  set -- -s -o /dev/null --max-time 6 --tls-max 1.2
  [ -z "$ca" ] || set -- "$@" --cacert "$ca"
  [ -z "$cert" ] || set -- "$@" --cert "$cert" --key "$key"
  out=$(curl -S "$@" "https://$target/version" 2>&1); code=$?
  case $code in 0 | 1 | 8 | 52) good=yes ;; 7) refused=yes; why='Connection refused' ;; 28) code=124 ;; *) why=$out ;; esac
}
by_tcp() {
  if command -v bash >/dev/null; then
    out=$(timeout 5 bash -c 'exec 3<>"/dev/tcp/$0/$1"' "$address" "$port" 2>&1); code=$?
  else
    out=$(curl -s -S -o /dev/null --max-time 5 "http://$target/version" 2>&1); code=$?
    case $code in 1 | 8 | 52 | 56) code=0 ;; 28) code=124 ;; esac
  fi
  [ $code != 0 ] || good=yes
  case $out in *refused*) refused=yes ;; esac
  why=${out##*: }
}
# Whether the URL of another member leads to the etcd of this host, which would answer in its place.
leads_here() {
  [ -n "$mine" ] || return 1
  for at in "$address" $(getent ahosts "$address" 2>/dev/null | cut -d ' ' -f 1); do
    case " $mine " in *" $at "*) return 0 ;; esac
  done
  return 1
}
# etcd compares the source address with the client's certificate after the handshake, and closes the connection if they differ.
# Only a response shows that it accepts this host.
request_from_member() {
  case $out in *etcdserver* | *noisrev/* | *'verify error'* | *' alert '*) return ;; esac
  [ "$good" = yes ] || [ "$why" = 'the handshake did not end' ] || return 0
  (scheme=https longest=4; probe_peer; put request "$tool $code $out")
}
op_peer_reach() {
  all_usable
  ! leads_here || trouble 'its own etcd answers there'
  proof=tcp; by=by_tcp
  if [ "$way" = tls ]; then
    if command -v openssl >/dev/null; then proof=tls; by=by_openssl
    elif command -v curl >/dev/null; then proof=tls; by=by_curl; fi
  fi
  until=$(( $(date +%s) + 11 ))
  while :; do
    good=no; refused=no; why=
    $by
    # The other side may not listen yet, or an etcd in a restart loop has accepted the connection and exited.
    may_pass=$refused
    case $good.$why in no.*' alert '* | no.*certificate*) ;; no.*'unexpected eof'* | no.*'errno=104'* | no.*'errno=0'* | no.*'reset by peer'* | no.*SSL_ERROR_SYSCALL*) may_pass=yes ;; esac
    [ "$may_pass" = yes ] && [ "$patient" = yes ] && [ "$(date +%s)" -lt "$until" ] || break
    sleep 0.03
  done
  put proof $proof
  [ "$proof" != tls ] || [ "$patient" = yes ] || request_from_member
  [ "$refused" = no ] || put refused yes
  [ "$good" = yes ] || { [ "$code" != 124 ] || why='no answer in time'; put trouble "$why"; }
}
