//! Makes a server of the test reachable on the bastion, which has a network of its own.

use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use super::Lab;
use super::account::as_root_in;
use crate::support::wait_until;

/// Stops when it is dropped.
pub struct Forward(Child);

impl Lab {
    /// Forwards a loopback address of the bastion to the same address of the test.
    pub fn forward_to_test(&self, address: &str) -> Forward {
        let network = format!("--net=/proc/{}/ns/net", std::process::id());
        let mut command = as_root_in(self.dir());
        command.args(["systemd-socket-activate", "--listen", address, "nsenter", &network]);
        command.args(["/lib/systemd/systemd-socket-proxyd", address]).stderr(Stdio::null());
        let forward = Forward(command.spawn().unwrap());

        let probe = format!(": </dev/tcp/{}", address.replace(':', "/"));
        wait_until("the forward listens", || {
            self.bastion().command("bash", &["-c", &probe]).output().unwrap().status.success()
        });
        forward
    }
}

impl Drop for Forward {
    fn drop(&mut self) {
        // Unlike SIGKILL, sudo passes this signal on.
        let _gone = kill_process(Pid::from_child(&self.0), Signal::TERM);
        let _status = self.0.wait();
    }
}
