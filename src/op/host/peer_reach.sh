# Whether the URL of another member leads to the etcd of this host, which would answer in its place.
leads_here() {
  [ -n "$mine" ] || return 1
  for at in "$address" $(getent ahosts "$address" 2>/dev/null | cut -d ' ' -f 1); do
    case " $mine " in *" $at "*) return 0 ;; esac
  done
  return 1
}
# The other side may not listen yet, or an etcd in a restart loop has accepted the connection and exited.
may_listen_soon() {
  case $tool:$code:$out in
    *HTTP/* | *certificate* | *'alert unknown ca'*) return 1 ;;
    curl:7:* | *'Connection refused'*) return 0 ;;
    curl:52:* | *'unexpected eof'* | *errno=104* | *errno=0* | *'reset by peer'* | *SSL_ERROR_SYSCALL*) [ "$way" = tls ] ;;
    *) return 1 ;;
  esac
}
op_peer_reach() {
  all_usable
  if leads_here; then put leads_here yes; return 0; fi
  # The test listener counts connections, so each probe makes only one attempt.
  first_wait=5 longest=5 system_ca=yes
  if [ "$way" = tls ]; then scheme=https; put proof tls; else scheme=tcp; put proof tcp; fi
  until=$(( $(date +%s) + 11 ))
  probe_peer
  while [ "$patient" = yes ] && may_listen_soon && [ "$(date +%s)" -lt "$until" ]; do sleep 0.05; probe_peer; done
  result="$tool $code $out"
  # curl reports a closed port and a missing route alike. Only a closed port shows that packets arrive.
  if [ "$tool:$code" = curl:7 ] && command -v bash >/dev/null; then
    probe_by_bash 1
    [ "$code" = 0 ] || result="$tool $code $out"
  fi
  put probe "$result"
}
