//! Published etcd procedures, each followed from start to end.

mod coreos;
mod dns_discovery;
mod etcd_manager;
mod kubernetes;
mod toolforge;
