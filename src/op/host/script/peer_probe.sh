# Requests /members from a peer URL over a new connection. etcd logs nothing for this request, and its reply has the cluster ID.
# Input: $scheme, $address, $port, $cert, $key, $ca, and $longest (seconds to wait for a response).
# With the scheme `tcp`, only the connection is tested.
# Optional: $pinned (the address to use for a name), $enter (a command prefix), $first_wait (seconds for the first attempt),
# $padding (a header that enlarges the request), and $system_ca (without $ca, verify the server against the host's trust store).
# Output: $tool, its exit status $code, and its output $out, which etcdops interprets.
probe_by_curl() {
  set -- -q -s -S -g --http1.1 --noproxy '*' -o /dev/null -D - --connect-timeout "$1" --max-time "$longest"
  # Skip the body: before 7.66, curl would take the echo of the test listener for a body and wait for its end.
  set -- "$@" --head -X GET -w ' remote=%{remote_ip} local=%{local_ip} '
  [ -z "${padding:-}" ] || set -- "$@" -H "$padding"
  [ -z "${pinned:-}" ] || set -- "$@" --resolve "$address:$port:$pinned"
  # With a CA file, etcd ignores the host's CA directory.
  if [ -n "$ca" ]; then set -- "$@" --cacert "$ca" --capath /dev/null; elif [ -z "${system_ca:-}" ]; then set -- "$@" -k; fi
  [ -z "$cert" ] || set -- "$@" --cert "$cert" --key "$key"
  tool=curl
  set_authority "$address"
  out=$(${enter:-} curl "$@" "$scheme://$authority/members" 2>&1); code=$?
}
# Sets $authority to the address $1 with the port.
set_authority() { case $1 in *:*) authority="[$1]:$port" ;; *) authority=$1:$port ;; esac; }
# Copies its input up to the end of the HTTP header, then ends the process that a line `pid N` names: etcd closes only after 5 s.
until_reply() {
  cr=$(printf '\r')
  while IFS= read -r line; do
    case $line in
      'pid '*) client=${client:-${line#pid }} ;;
      "$cr") kill "$client" 2>/dev/null; return ;;
      # The test listener echoes each line in reverse.
      *' TEG') echo HTTP/0.9; kill "$client" 2>/dev/null; return ;;
      SSL_connect:before*) echo connected ;;
      SSL_connect:* | depth=* | 'verify return:'*) ;;
      # Without a CA, openssl reports this and continues.
      'verify error:'*) [ -z "$ca${system_ca:-}" ] || printf '%s\n' "$line" ;;
      *) printf '%s\n' "$line" ;;
    esac
  done
}
probe_by_openssl() {
  limit=$1
  set_authority "${pinned:-$address}"
  set -- -quiet -state -connect "$authority"
  case $address in
    *:*) name=-verify_ip ;;
    *[!0-9.]*) name=-verify_hostname; set -- "$@" -servername "$address" ;;
    *) name=-verify_ip ;;
  esac
  [ -z "$ca" ] || set -- "$@" -CAfile "$ca"
  [ -z "$ca${system_ca:-}" ] || set -- "$@" -partial_chain -verify_return_error "$name" "$address"
  [ -z "$cert" ] || set -- "$@" -cert "$cert" -cert_chain "$cert" -key "$key"
  tool=openssl code=0 client=
  out=$({
    printf 'GET /members HTTP/1.0\r\n%b\r\n' "${padding:+$padding\r\n}" | ${enter:-} timeout "$limit" openssl s_client "$@" 2>&1 &
    echo "pid $!"
    wait "$!"; [ $? != 124 ] || echo 'timed out'
  } 2>/dev/null | until_reply)
}
# Without TLS support, only the TCP connection to an https URL is tested.
probe_by_bash() {
  tool=bash
  # shellcheck disable=SC2016 # bash expands these
  out=$(${enter:-} timeout "$1" bash -c 'exec 3<>"/dev/tcp/$0/$1" || exit; echo connected; [ "$2" = http ] || exit 0
    printf "GET /members HTTP/1.0\r\n%b\r\n" "$3" >&3
    for _ in 1 2 3 4 5 6 7 8 9 10 11 12; do read -r l <&3 && [ ${#l} -gt 1 ] || break; echo "$l"; done' \
    "${pinned:-$address}" "$port" "$scheme" "${padding:+$padding\r\n}" 2>&1); code=$?
}
# A busy host or resolver gets a second, longer attempt. A connection that is dropped does not.
probe_with() {
  "probe_by_$1" "${first_wait:-2}"
  case $tool:$code:$out in
    curl:28:*'Resolving timed out'*) ;;
    curl:28:*' local= '* | curl:28:*'Operation timed out'*) return ;;
    curl:28:* | bash:124:connected* | openssl:0:connected*'timed out') ;;
    *) return ;;
  esac
  [ "$longest" -le "${first_wait:-2}" ] || "probe_by_$1" "$longest"
}
probe_peer() {
  tool=none code=0 out=
  if [ "$scheme" = tcp ]; then
    if command -v bash >/dev/null; then probe_with bash; return; fi
    scheme=http
  fi
  # bash starts ten times faster than curl, which diagnoses a failure better and tries all addresses of a name in parallel.
  if [ "$scheme" = http ] && command -v bash >/dev/null && command -v curl >/dev/null; then
    probe_by_bash 0.3
    case $out in *X-Etcd-Cluster-I*) return ;; esac
  fi
  if command -v curl >/dev/null; then
    probe_with curl
    # An old curl lacks an option, or TLS.
    case $code:$out in [24]:* | 1:*'Protocol '* | 48:*) ;; *) return ;; esac
  fi
  if [ "$scheme" = https ] && command -v openssl >/dev/null; then
    probe_with openssl
    case $out in *nknown\ option* | *[Uu]sage:*) ;; *) return ;; esac
  fi
  if command -v bash >/dev/null; then probe_with bash; else tool=none; fi
}
