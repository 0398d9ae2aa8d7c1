//! Tests with real clients of etcd on the lab.

mod api_servers;
mod kubeadm;
mod patroni;
