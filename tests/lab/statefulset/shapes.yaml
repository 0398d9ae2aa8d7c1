# Bitnami's chart under APISIX: variables, and the Service among the advertised URLs.
name: apisix
container:
  env:
    - {name: ETCD_LISTEN_CLIENT_URLS, value: "http://0.0.0.0:3379"}
    - {name: ETCD_ADVERTISE_CLIENT_URLS, value: "http://$(POD).peers.store.svc.cluster.local:3379,http://kv.store:3379"}
---
# An older Bitnami chart under Milvus, with further variables from a ConfigMap.
name: milvus
container:
  envFrom: [{configMapRef: {name: settings}}]
---
# Bitnami's chart with TLS, JWT and the password in a variable.
name: bitnami-tls
container:
  env:
    - {name: ETCD_LISTEN_CLIENT_URLS, value: "https://0.0.0.0:3379"}
    - {name: ETCD_ADVERTISE_CLIENT_URLS, value: "https://$(POD).peers.store.svc.cluster.local:3379"}
    - {name: ETCD_CERT_FILE, value: /certs/client/tls.crt}
    - {name: ETCD_KEY_FILE, value: /certs/client/tls.key}
    - {name: ETCD_AUTH_TOKEN, value: "jwt,priv-key=/certs/token/jwt.pem,sign-method=RS256,ttl=10m"}
    - {name: ETCD_ROOT_PASSWORD, valueFrom: {secretKeyRef: {name: db-root, key: password}}}
  volumeMounts: [{name: certs, mountPath: /certs/client/}, {name: token, mountPath: /certs/token/}]
volumes: [{name: certs, secret: {secretName: server}}, {name: token, secret: {secretName: jwt}}]
---
# Bitnami's default: the password is a file in a projected volume.
name: bitnami
container:
  env:
    - {name: ETCD_LISTEN_CLIENT_URLS, value: "http://0.0.0.0:3379"}
    - {name: ETCD_ADVERTISE_CLIENT_URLS, value: "http://$(POD).peers.store.svc.cluster.local:3379"}
    - {name: ETCD_ROOT_PASSWORD_FILE, value: /secrets/password}
  volumeMounts: [{name: secrets, mountPath: /secrets}]
volumes: [{name: secrets, projected: {sources: [{secret: {name: jwt}}, {secret: {name: db-root}}]}}]
---
# Bitnami's chart with a certificate that etcd generates.
name: bitnami-auto-tls
container:
  env:
    - {name: ETCD_LISTEN_CLIENT_URLS, value: "https://0.0.0.0:3379"}
    - {name: ETCD_ADVERTISE_CLIENT_URLS, value: "https://$(POD).peers.store.svc.cluster.local:3379"}
    - {name: ETCD_AUTO_TLS, value: "true"}
---
# etcd's guide: flags with nested variables, and variables for etcdctl.
name: guide
container:
  command: [etcd]
  args:
    - --listen-client-urls=$(SCHEME)://0.0.0.0:3379
    - --advertise-client-urls=$(URL)
    - --client-cert-auth
    - --trusted-ca-file=$(ETCDCTL_CACERT)
    - --cert-file=/certs/server/tls.crt
    - --key-file=/certs/server/tls.key
  env:
    - {name: SCHEME, value: https}
    - {name: URL, value: "$(SCHEME)://$(POD).peers:3379"}
    - {name: ETCDCTL_CACERT, value: /certs/client/ca.crt}
    - {name: ETCDCTL_CERT, value: /certs/client/tls.crt}
    - {name: ETCDCTL_KEY, value: /certs/client/tls.key}
  volumeMounts: [{name: server, mountPath: /certs/server}, {name: client, mountPath: /certs/client}]
volumes: [{name: server, secret: {secretName: server}}, {name: client, secret: {secretName: client}}]
---
# etcd-operator: plain flags.
name: etcd-operator
container:
  command: [etcd]
  args: ["--listen-client-urls=http://0.0.0.0:3379", "--advertise-client-urls=http://$(POD).peers.store.svc:3379"]
---
# vcluster: all flags in `command`, and one Secret.
name: vcluster
container:
  command:
    - etcd
    - --listen-client-urls=https://0.0.0.0:3379
    - --advertise-client-urls=https://$(POD).peers.store:3379
    - --client-cert-auth=true
    - --trusted-ca-file=/pki/ca.crt
    - --cert-file=/pki/tls.crt
    - --key-file=/pki/tls.key
  volumeMounts: [{name: certs, mountPath: /pki}]
volumes: [{name: certs, secret: {secretName: server}}]
---
# Karmada's operator: all pods advertise the same Service.
name: karmada-operator
container:
  command:
    - etcd
    - --listen-client-urls=https://0.0.0.0:3379
    - --advertise-client-urls=https://client.store.svc.cluster.local:3379
    - --client-cert-auth=true
    - --trusted-ca-file=/pki/ca.crt
    - --cert-file=/pki/tls.crt
    - --key-file=/pki/tls.key
  volumeMounts: [{name: certs, mountPath: /pki}]
volumes: [{name: certs, secret: {secretName: server}}]
---
# karmadactl init: HTTPS on the pod's address, and plain HTTP on localhost with the same port.
name: karmadactl
container:
  command:
    - etcd
    - --listen-client-urls=https://$(POD_IP):3379,http://127.0.0.1:3379
    - --advertise-client-urls=https://$(POD).peers.store.svc.cluster.local:3379
    - --client-cert-auth=true
    - --trusted-ca-file=/pki/ca.crt
    - --cert-file=/pki/tls.crt
    - --key-file=/pki/tls.key
  volumeMounts: [{name: certs, mountPath: /pki}]
volumes: [{name: certs, secret: {secretName: server}}]
---
# HyperShift: the CA is in a ConfigMap.
name: hypershift
container:
  env:
    - {name: ETCD_LISTEN_CLIENT_URLS, value: "https://$(POD_IP):3379,https://localhost:3379"}
    - {name: ETCD_ADVERTISE_CLIENT_URLS, value: "https://$(POD).peers.store.svc:3379"}
    - {name: ETCD_CLIENT_CERT_AUTH, value: "true"}
    - {name: ETCD_TRUSTED_CA_FILE, value: /tls/ca/ca.crt}
    - {name: ETCD_CERT_FILE, value: /tls/server/tls.crt}
    - {name: ETCD_KEY_FILE, value: /tls/server/tls.key}
  volumeMounts: [{name: ca, mountPath: /tls/ca}, {name: server, mountPath: /tls/server}]
volumes: [{name: ca, configMap: {name: authority}}, {name: server, secret: {secretName: server}}]
---
# etcd-druid: the settings are generated in the pod, and the server's certificate is not valid for clients.
name: druid
container:
  command: [etcd, --config-file=/generated/etcd.yaml]
  ports: [{name: client, containerPort: 3379}]
  volumeMounts:
    - {name: generated, mountPath: /generated}
    - {name: ca, mountPath: /ssl/ca}
    - {name: server, mountPath: /ssl/server}
    - {name: client, mountPath: /ssl/client}
volumes:
  - {name: generated, hostPath: {path: /srv/generated}}
  - {name: ca, secret: {secretName: authority}}
  - {name: server, secret: {secretName: server-only}}
  - {name: client, secret: {secretName: client}}
---
# kamaji-etcd: the server's name is no etcd user, and no pod mounts the certificate of root.
name: kamaji
container:
  command:
    - etcd
    - --listen-client-urls=https://0.0.0.0:3379
    - --advertise-client-urls=https://$(POD).peers.store.svc.cluster.local:3379
    - --client-cert-auth=true
    - --trusted-ca-file=/pki/ca.crt
    - --cert-file=/pki/tls.crt
    - --key-file=/pki/tls.key
  volumeMounts: [{name: certs, mountPath: /pki}]
volumes: [{name: certs, secret: {secretName: server}}]
---
# kamaji-etcd with cert-manager: the same, with renamed files in a projected volume.
name: kamaji-cert-manager
container:
  command:
    - etcd
    - --listen-client-urls=https://0.0.0.0:3379
    - --advertise-client-urls=https://$(POD).peers.store.svc.cluster.local:3379
    - --client-cert-auth=true
    - --trusted-ca-file=/pki/ca.crt
    - --cert-file=/pki/server.pem
    - --key-file=/pki/server-key.pem
  volumeMounts: [{name: certs, mountPath: /pki}]
volumes:
  - name: certs
    projected:
      sources:
        - secret: {name: authority, items: [{key: bundle.crt, path: ca.crt}]}
        - secret: {name: server, items: [{key: tls.crt, path: server.pem}, {key: tls.key, path: server-key.pem}]}
