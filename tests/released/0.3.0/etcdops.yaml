# The keys and forms that 0.3.0 added to those of the earlier releases.
clusters:
  whole:
    endpoints: http://127.0.0.1:1,http://127.0.0.2:1
    service: {container: etcd, engine: podman}
    hosts:
      etcd-01: {client_url: "http://127.0.0.1:1"}
      etcd-02: {client_url: "http://127.0.0.2:1", service: {container: etcd-two, engine: docker}}
