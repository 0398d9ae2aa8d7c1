//! Tests with real clients of etcd on the lab. They run in `make test-pods` or `make soak`.

mod kubeadm;
