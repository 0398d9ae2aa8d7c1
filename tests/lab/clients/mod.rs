//! Tests with real clients of etcd on the lab.

mod kubeadm;
mod patroni;
