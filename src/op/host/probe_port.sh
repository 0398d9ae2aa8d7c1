op_probe_port() {
  scheme=tcp first_wait=2 longest=2 cert='' key='' ca=''
  put resolved "$(timeout 2 getent ahosts "$address" 2>/dev/null | cut -d ' ' -f 1)"
  probe_peer
  put probe "$tool $code $out"
}
