//! The control plane of a lab that was created with `--kubeadm`.

use std::path::Path;

use super::{ETCDOPS, Finished, Lab};
use crate::support::wait_until;

impl Lab {
    /// Runs `kubeadm join --control-plane` on a spare host, or on a host after `kubeadm reset`.
    #[track_caller]
    pub fn join(&self, host: &str) {
        self.lab("join", &[host]).expect_success();
    }

    /// Runs kubectl on a node, against the API server of that node, and returns its output. It must succeed.
    #[track_caller]
    pub fn kubectl(&self, host: &str, arguments: &[&str]) -> String {
        self.try_kubectl(host, arguments).expect_success()
    }

    /// Like `kubectl`, but may fail.
    pub fn try_kubectl(&self, host: &str, arguments: &[&str]) -> Finished {
        let server = format!("--server=https://{host}:6443");
        self.run_via(host, &[&["kubectl", server.as_str(), "--request-timeout=20s"], arguments].concat())
    }

    /// Waits until the API server of a node passes `/readyz`.
    pub fn wait_for_api_server(&self, host: &str) {
        wait_until(&format!("the API server on {host} is ready"), || {
            self.try_kubectl(host, &["get", "--raw", "/readyz"]).code == Some(0)
        });
    }

    /// Installs etcdops on a host, without an inventory.
    pub fn install_etcdops(&self, host: &str) {
        self.put(Path::new(ETCDOPS), host, "/usr/local/bin/etcdops", "755");
    }
}
