# Prints the API server's response to GET /readyz. $1 and $2 are a client certificate and its key, if any. The request contains no secret,
# so the server's certificate is not verified.
get_readyz() {
  if command -v curl >/dev/null; then
    curl -s -k -i --http1.1 -g --noproxy '*' -m 3 ${1:+--cert "$1" --key "$2"} "https://$address/readyz"
  else
    printf 'GET /readyz HTTP/1.0\r\n\r\n' | timeout 3 openssl s_client -quiet -connect "$address" ${1:+-cert "$1" -key "$2"}
  fi 2>/dev/null | head -c 16384
}
is_denied() { case $1 in HTTP/1.[01]' 40'[13]*) ;; *) return 1 ;; esac; }
# Repeats a denied request with this certificate. Every authenticated user may read /readyz.
retry_with() {
  is_denied "$response" && [ -r "$1" ] && [ -r "$2" ] || return 0
  second=$(get_readyz "$1" "$2")
  case $second in HTTP/1.[01]' 401'*) ;; *) response=$second ;; esac
}
report_readyz() {
  address=$(manifest_flag bind-address "$api_manifest")
  port=$(manifest_flag secure-port "$api_manifest")
  case $address in '' | 0.0.0.0 | ::) address=127.0.0.1 ;; *:*) address="[$address]" ;; esac
  address=$address:${port:-6443}
  if ! command -v curl >/dev/null && ! command -v openssl >/dev/null; then
    if has_socket "${port:-6443}" 0A; then put no_client yes; else put readyz ''; fi
    return 0
  fi
  response=$(get_readyz '' '')
  if is_denied "$response"; then
    retry_with "$(manifest_flag kubelet-client-certificate "$api_manifest")" "$(manifest_flag kubelet-client-key "$api_manifest")"
    retry_with "$kubelet_certificate" "$kubelet_certificate"
  fi
  printf '%s' "$response" | pute readyz
}
report_why_down() {
  kubelet_error kube-apiserver | pute kubelet_error
  newest=$(find "$pod_logs_dir"/*_kube-apiserver-* -name '*.log' -printf '%T@ %p\n' 2>/dev/null | sort -n | tail -n 1)
  [ -z "$newest" ] || tail -n 1 -- "${newest#* }" | cut -d' ' -f4- | cut -c1-400 | pute last_line
}
op_inspect_control_plane() {
  find_control_plane
  ! plane_is_held || put held "$(head -n 1 "$plane_state" 2>/dev/null)"
  put started "$(cat "$plane_started" 2>/dev/null)"
  # A node that starts its control plane is busy, so each mode reports only what its caller needs.
  if [ "$readyz" != yes ]; then
    [ -z "$(plane_manifests)" ] || put enabled yes
    plane_is_down || put running yes
    return 0
  fi
  missing=$(plane_missing)
  for binary in $missing; do put missing "$binary"; done
  api_manifest=$(manifests_of kube-apiserver "$manifests"/* | head -n 1)
  put api_server "${api_manifest:+yes}"
  [ -n "$api_manifest" ] || return 0
  case $missing in *kube-apiserver*) report_why_down ;; *) report_readyz ;; esac
  return 0
}
