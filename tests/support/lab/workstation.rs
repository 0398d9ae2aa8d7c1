//! A spare host as the operator's machine. Unlike the bastion, it has its own `/etc`, libraries and systemd.

use std::path::Path;

use super::{COMMAND_TIMEOUT, Finished, Lab};
use etcdops::base::quote::quote;

pub struct Workstation<'a> {
    lab: &'a Lab,
    host: &'static str,
}

impl Lab {
    pub fn workstation(&self, host: &'static str) -> Workstation<'_> {
        for file in ["id", "known_hosts"] {
            self.put(&self.dir().join("ssh").join(file), host, &format!("/root/ssh/{file}"), "600");
        }
        Workstation { lab: self, host }
    }
}

impl Workstation<'_> {
    pub fn install(&self, package: &Path) {
        self.lab.put(package, self.host, "/root/etcdops.deb", "644");
        self.lab.exec(self.host, "dpkg -i /root/etcdops.deb && rm /root/etcdops.deb");
    }

    /// Creates the account unless it exists. Its home directory gets only what it takes to log in to the hosts.
    pub fn add_account(&self, name: &str) {
        let script = format!(
            r"set -e; id {name} || useradd --create-home --shell /bin/bash {name}; chmod 700 ~{name}
            mkdir -p ~{name}/.ssh; cd ~{name}/.ssh; cp /root/ssh/* .
            printf 'User ops\nIdentityFile ~/.ssh/id\n' >config; chown -R {name} ."
        );
        self.lab.exec(self.host, &script);
    }

    /// Runs a script in a new login session without a terminal. It stops at the first command that fails.
    pub fn run(&self, account: &str, script: &str) -> Finished {
        let script = quote(&format!("set -e -o pipefail\n{script}"));
        let output =
            self.lab.try_exec(self.host, &format!("timeout {COMMAND_TIMEOUT} runuser --login {account} -c {script}"));
        println!("{account}$ {script}\n{}{}", output.stdout, output.stderr);
        output
    }

    /// Makes the packaged timer of a cluster fire, and waits until its backup has succeeded.
    pub fn fire_backup_timer(&self, cluster: &str) {
        let unit = format!("etcdops-backup@{cluster}");
        let script = format!(
            r#"systemctl is-active {unit}.timer
            last=$(systemctl show -P ExecMainExitTimestampMonotonic {unit})
            mkdir -p /run/systemd/system/{unit}.timer.d
            printf '[Timer]\nOnActiveSec=1\nAccuracySec=1\nRandomizedDelaySec=0\n' >/run/systemd/system/{unit}.timer.d/now.conf
            systemctl daemon-reload; systemctl restart {unit}.timer
            while [ "$(systemctl show -P ExecMainExitTimestampMonotonic {unit})" -le $last ]; do sleep 0.2; done
            journalctl --sync; journalctl -o cat -u {unit}
            [ "$(systemctl show -P ExecMainStatus {unit})" = 0 ]"#
        );
        self.run("root", &script).expect_success();
    }
}
