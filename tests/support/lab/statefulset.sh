#!/bin/sh
# Runs on a kubeadm node, and creates the StatefulSet store/db with three etcd members.
#
# Usage: statefulset.sh http|https host-path|claims|empty-dir
#
# The lab has no pod network or cluster DNS. The pods use the node's network, and db-N listens on 2479N and 2480N.
set -eu

scheme=$1
storage=$2
pki=/etc/kubernetes/pki/etcd
image=$(sed -n 's/^ *image: //p' /etc/kubernetes/manifests/etcd.yaml)

# The node becomes Ready once it has any network configuration.
mkdir -p /etc/cni/net.d
echo '{"cniVersion": "0.4.0", "name": "none", "plugins": [{"type": "loopback"}]}' >/etc/cni/net.d/none.conflist
kubectl taint node etcd-1 node-role.kubernetes.io/control-plane-
kubectl create namespace store
kubectl -n store create secret generic db-tls \
    --from-file=ca.crt=$pki/ca.crt --from-file=tls.crt=/root/db.crt --from-file=tls.key=/root/db.key
kubectl -n store create secret generic db-root --from-literal=password=pod-root-password

tls=
if [ "$scheme" = https ]; then
    tls=', --cert-file=/tls/tls.crt, --key-file=/tls/tls.key, --trusted-ca-file=/tls/ca.crt'
fi

# Nothing provisions volumes here. Their policy is that of a cloud's default storage class.
create_volumes() {
    for number in 1 2 3 4 5 6 7 8; do
        cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-$number}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Delete
  hostPath: {path: /srv/volume-$number, type: DirectoryOrCreate}
END
    done | kubectl apply --filename -
}

# The node has no registry, so its own `cat` and `sleep` stand in for the image that copies a database.
import_busybox() {
    cd "$(mktemp -d)"
    { echo /usr/bin/cat /usr/bin/sleep && ldd /usr/bin/cat | grep -o '/[^ ]*'; } | xargs tar -chf layer.tar
    layers='{"type": "layers", "diff_ids": ["sha256:'$(sha256sum layer.tar | cut -d ' ' -f 1)'"]}'
    echo '{"architecture": "amd64", "os": "linux", "config": {"Env": ["PATH=/usr/bin"]}, "rootfs": '"$layers}" >config.json
    echo '[{"Config": "config.json", "RepoTags": ["busybox:1.37"], "Layers": ["layer.tar"]}]' >manifest.json
    tar -c config.json manifest.json layer.tar | ctr --namespace k8s.io images import -
}

strategy=OnDelete
volume='{name: data, hostPath: {path: /srv/db, type: DirectoryOrCreate}}, '
claims=
if [ "$storage" = claims ]; then
    create_volumes
    import_busybox
    strategy=RollingUpdate
    volume=
    claims='{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}'
elif [ "$storage" = empty-dir ]; then
    strategy=RollingUpdate
    volume='{name: data, emptyDir: {}}, '
fi

kubectl -n store apply --filename - <<END
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  replicas: 3
  podManagementPolicy: Parallel
  updateStrategy: {type: $strategy}
  volumeClaimTemplates: [$claims]
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      hostNetwork: true
      automountServiceAccountToken: false
      hostAliases: [{ip: 10.77.0.11, hostnames: [db-0.db, db-1.db, db-2.db]}]
      volumes: [${volume}{name: tls, secret: {secretName: db-tls}}]
      containers:
        - name: etcd
          image: $image
          imagePullPolicy: Never
          command: [etcd, "--name=\$(POD)", "--data-dir=/data/\$(POD)", --election-timeout=3000, --bcrypt-cost=4$tls]
          volumeMounts: [{name: data, mountPath: /data}, {name: tls, mountPath: /tls}]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: INDEX, valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}}
            - {name: ETCD_LISTEN_CLIENT_URLS, value: "$scheme://0.0.0.0:2479\$(INDEX)"}
            - {name: ETCD_LISTEN_PEER_URLS, value: "http://0.0.0.0:2480\$(INDEX)"}
            - {name: ETCD_ADVERTISE_CLIENT_URLS, value: "$scheme://db.store:2379,$scheme://\$(POD).db:2479\$(INDEX)"}
            - {name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "http://\$(POD).db:2480\$(INDEX)"}
            - name: ETCD_INITIAL_CLUSTER
              value: db-0=http://db-0.db:24800,db-1=http://db-1.db:24801,db-2=http://db-2.db:24802
END
kubectl -n store apply --filename /root/role.yaml
kubectl -n store create serviceaccount operator
kubectl -n store create rolebinding operator --role=etcdops --serviceaccount=store:operator
