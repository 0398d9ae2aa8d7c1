#!/bin/sh
# Runs on a kubeadm node, and creates the Secrets and ConfigMaps that shapes.yaml refers to.
set -eu

pki=/etc/kubernetes/pki/etcd
cd /root

# Usage: issue SECRET COMMON_NAME CA [OPENSSL_OPTION...]
issue() {
    secret=$1 name=$2 ca=$3
    shift 3
    openssl req -x509 -newkey rsa:2048 -nodes -keyout "$secret.key" -out "$secret.crt" -subj "/CN=$name" -days 365 \
        -CA "$ca.crt" -CAkey "$ca.key" -addext basicConstraints=CA:FALSE "$@"
    kubectl -n store create secret generic "$secret" \
        --from-file=tls.crt="$secret.crt" --from-file=tls.key="$secret.key" --from-file=ca.crt="$ca.crt"
}

issue server etcd $pki/ca -addext 'subjectAltName=DNS:localhost,DNS:etcd-1'
issue server-only etcd $pki/ca -addext extendedKeyUsage=serverAuth \
    -addext 'subjectAltName=DNS:*.peers.store.svc.cluster.local'
issue client application $pki/ca
issue root-client root $pki/ca
issue stranger root /etc/kubernetes/pki/front-proxy-ca

kubectl -n store create secret generic authority --from-file=bundle.crt=$pki/ca.crt
kubectl -n store create configmap authority --from-file=ca.crt=$pki/ca.crt
kubectl -n store create configmap settings \
    --from-literal=ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:3379 --from-literal=ETCD_ADVERTISE_CLIENT_URLS=http://kv:3379

openssl genrsa -out jwt.pem 2048
kubectl -n store create secret generic jwt --from-file=jwt.pem

mkdir -p /srv/generated
cat >/srv/generated/etcd.yaml <<END
name: druid-0
listen-client-urls: https://0.0.0.0:3379
advertise-client-urls: https://druid-0.peers.store.svc:3379
listen-peer-urls: http://127.0.0.1:3380
initial-advertise-peer-urls: http://127.0.0.1:3380
client-transport-security:
  cert-file: /ssl/server/tls.crt
  key-file: /ssl/server/tls.key
  trusted-ca-file: /ssl/ca/bundle.crt
  client-cert-auth: true
END

kubectl -n store create role reader --verb=get --resource=statefulsets,secrets,configmaps
kubectl -n store create role locker --verb=get,update --resource=leases
for role in reader locker; do
    kubectl -n store create rolebinding $role --role=$role --serviceaccount=store:operator
done
