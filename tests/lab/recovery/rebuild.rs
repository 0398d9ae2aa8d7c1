//! A backup rebuilds a cluster whose hosts are blank, also after the loss of the bastion.

mod bastions;
mod installer;
mod kubeadm;
mod lost_ca;
mod partial;
mod tls;

use crate::support::lab::{Bastion, Finished, Lab};

/// The name of a load balancer in front of the members.
const SHARED_NAME: &str = "etcd.example.test";
const QUOTA: &str = "quota-backend-bytes=1073741824";

const CA_FILE: &str = "/etc/etcd/pki/ca.crt";
const KEY_FILE: &str = "/etc/etcd/pki/server.key";

/// Runs a program on a bastion, in its home directory.
fn run_on(bastion: &Bastion, program: &str, arguments: &[&str]) -> Finished {
    bastion.command(program, arguments).output().unwrap().into()
}

/// Whether the running etcd has this `NAME=VALUE`, as a flag or as a variable.
#[track_caller]
fn runs_with(lab: &Lab, host: &str, setting: &str) -> bool {
    let process = lab.exec(host, "pid=$(pgrep -x etcd) && cat /proc/$pid/cmdline /proc/$pid/environ");
    let process = process.to_ascii_lowercase().replace('_', "-");
    process.split('\0').any(|word| word == format!("--{setting}") || word == format!("etcd-{setting}"))
}

/// What a plan or a refusal must leave as it is.
fn read_host_state(lab: &Lab, host: &str) -> String {
    let script = "systemctl show -p InvocationID etcd; ls -A /var/lib/etcd
        find /etc/etcd /etc/default/etcd /etc/systemd/system /var/lib/etcdops -type f -exec cksum {} + | sort";
    lab.exec(host, script)
}

/// The files of a TLS client. A relative path starts in the home directory of the bastion.
struct Client {
    ca: String,
    /// The path of its certificate and its key, without the extension.
    stem: String,
}

impl Client {
    /// An application that has its certificate since the cluster was created.
    fn original(lab: &Lab) -> Self {
        let pki = lab.dir().join("pki").display().to_string();
        Self { ca: format!("{pki}/ca.crt"), stem: format!("{pki}/client") }
    }

    /// Requests the version from the etcd on `host`, and expects a certificate for `name`.
    fn connect(&self, bastion: &Bastion, host: &str, name: &str) -> Finished {
        let Self { ca, stem } = self;
        let script = format!(
            "curl -sSf --noproxy '*' --max-time 30 --cacert {ca} --cert {stem}.crt --key {stem}.key \
             --connect-to {name}:2379:{host}:2379 https://{name}:2379/version"
        );
        run_on(bastion, "sh", &["-c", &script])
    }
}
