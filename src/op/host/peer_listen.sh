# Proves a connection between members with etcd's own certificates. Nothing of a key is ever printed.
listens() { has_socket "$port" 0A; }
reason() { printf '%s\n' "$1" | awk -F: '/:error:/ { print $6; found = 1; exit } { last = $0 } END { if (!found) print last }'; }
report_proof() { if [ "$way" = tls ]; then put proof tls; else put proof tcp; fi; }
# Ends automatically: after this many connections, after a while, and with our connection (a group of its own would outlive it).
op_peer_listen() {
  all_usable
  # The test listener of another plan accepts the connections instead. If it exits too early, etcdops repeats the test.
  if listens && wait_for_test_listener "$port"; then report_proof; return 0; fi
  # A port that etcd has on one address may be free on another. openssl 1.0 cannot listen on one address.
  if ! listens; then free=
  elif [ -z "$free" ] || openssl version 2>/dev/null | grep -q '^OpenSSL 1\.0'; then put proof there; return 0; fi
  if ! command -v openssl >/dev/null; then put proof none; return 0; fi
  set -- -accept "${free:-$port}" -rev
  # Connections from members that run would count, too.
  stays=14
  if [ -n "$count" ]; then set -- "$@" -naccept "$count"; else stays=5; fi
  if [ "$way" = tls ]; then
    set -- "$@" -cert "$cert" -cert_chain "$cert" -key "$key"
    [ -z "$ca" ] || set -- "$@" -CAfile "$ca" -partial_chain
    [ "$ask" = no ] || set -- "$@" -Verify 9 -verify_return_error
  else
    set -- "$@" -nocert
  fi
  said=$(etcdops_test_port=$port timeout --foreground -k 1 "$stays" openssl s_server "$@" 2>&1 >/dev/null </dev/null); code=$?
  # etcd has taken the port since it was tested.
  case $said in *'ddress already in use'*) put proof intermittent; return 0 ;; esac
  case $code in 0 | 124 | 137) ;; *) trouble "openssl cannot listen on port $port with its peer certificate: $(reason "$said")" ;; esac
  report_proof
}
