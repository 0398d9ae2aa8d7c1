# Reports what installers leave on a host, even if etcd itself is gone.
traces() {
  if [ -d /etc/kubernetes/manifests ] || command -v kubeadm >/dev/null; then put kubeadm yes; fi
  for f in /var/lib/etcd/member /var/lib/etcd/*/member; do
    [ ! -d "$f" ] || { put usual_data yes; break; }
  done
  ! command -v puppet >/dev/null || put agent puppet
  for f in /etc/systemd/system/*.wants/*; do
    case ${f##*/} in salt-minion.* | chef-client.* | ansible-pull.*) put agent "${f##*/}" ;; esac
  done
  pki_dirs='' nearby=''
  each_line add_pki_dirs "$needs"
  [ -n "$pki_dirs" ] || return 0
  each_line add_certificates_in "$pki_dirs"
  set -- /etc/kubernetes/manifests*/kube-apiserver.y*ml
  f=
  [ ! -e "$1" ] && [ ! -L "$1" ] || f=$(sed -n 's|^[^#]*--etcd-certfile=\(/[^ "'\'',]*\).*|\1|p' "$@" 2>/dev/null)
  f=${f%%"$nl"*}
  put api_server_certificate "$f"
  add_certificate "$f"
  case $text in *ETCDCTL_CERT*)
    each_line add_certificate "$(printf '%s\n' "$text" | sed -n 's|^[^#]*ETCDCTL_CERT\(_FILE\)\{0,1\}=["'\'']\{0,1\}\(/[^ "'\'']*\).*|\2|p')" ;;
  esac
  [ -z "$nearby" ] || put nearby_pem "$(nearby_pem)"
}
# Adds the directories that may have client certificates. $1 is a need of etcd.
add_pki_dirs() {
  case $1 in t/*/*) d=${1#t}; d=${d%/*} ;; *) return 0 ;; esac
  set -- "$d"
  if [ -d /etc/kubernetes ] || [ -f "${d%/*}/apiserver-etcd-client.crt" ]; then set -- "$d" "${d%/etcd}" /etc/kubernetes/pki; fi
  for f; do
    case $nl$pki_dirs in *"$nl$f$nl"*) ;; *) pki_dirs=$pki_dirs$f$nl ;; esac
  done
}
add_certificates_in() {
  for f in "$1"/*.crt "$1"/*.pem; do [ -L "$f" ] || add_certificate "$f"; done
}
add_certificate() {
  case $nl$nearby in *"$nl$1$nl"*) return 0 ;; esac
  if [ -f "$1" ] && [ -r "$1" ]; then nearby=$nearby$1$nl; fi
}
# Prints the first certificates of each file as `read_pem` does, and whether the file has a key. No part of a key is printed.
nearby_pem() {
  set -f; IFS=$nl
  # shellcheck disable=SC2086
  exec awk 'FNR == 1 { print "file " FILENAME; on = 0; count = 0 }
    { sub(/[ \t\r]+$/, "") }
    /^-----BEGIN .*PRIVATE KEY-/ { print "key " FILENAME }
    /^-----BEGIN / { on = /BEGIN CERTIFICATE-/ && ++count <= 4; body = ""; next }
    /^-----END / { if (on) print "certificate " body; on = 0 }
    on { body = body $0 }' $nearby 2>/dev/null
}
