//! etcd in the StatefulSet store/db on a real kubeadm node. The operator has only the Role from the manual.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::{Bastion, Finished, Lab};
use crate::support::etcd::{DEFAULT_VERSION, binary_dir};
use crate::support::{cache, wait_until};

const NODE: &str = "etcd-1";
const MANUAL: &str = include_str!("../../../docs/platforms/statefulsets.md");

pub struct StatefulSet {
    pub lab: Lab,
    scheme: &'static str,
}

impl StatefulSet {
    /// The client ports of the pods, as clients on the bastion reach them.
    pub const PORTS: [&str; 3] = ["etcd-1:24790", "etcd-1:24791", "etcd-1:24792"];

    /// Returns once all members serve. `scheme` is `http` or `https`.
    pub fn up(scheme: &'static str) -> Self {
        Self::start(scheme, "host-path")
    }

    /// Like `up`, with rolling updates and a claim for each pod. The volume NAME is /srv/NAME on the node.
    pub fn up_with_claims(scheme: &'static str) -> Self {
        Self::start(scheme, "claims")
    }

    /// Like `up`, with rolling updates and an `emptyDir` for each pod.
    pub fn up_with_empty_dirs(scheme: &'static str) -> Self {
        Self::start(scheme, "empty-dir")
    }

    fn start(scheme: &'static str, storage: &str) -> Self {
        let lab = Lab::up(&["--kubeadm", "--members", "1"]);
        let home = lab.bastion().home();

        let pki = lab.dir().join("pki").display().to_string();
        let issue = format!(
            "openssl req -x509 -newkey rsa:2048 -nodes -keyout db.key -out db.crt -subj /CN=db -days 365 \
             -CA {pki}/ca.crt -CAkey {pki}/ca.key -addext basicConstraints=CA:FALSE \
             -addext subjectAltName=DNS:db-0.db,DNS:db-1.db,DNS:db-2.db,DNS:etcd-1"
        );
        Finished::from(lab.bastion().command("sh", &["-c", &issue]).output().unwrap()).expect_success();

        let role = MANUAL.split("```").find(|block| block.contains("kind: Role\n")).unwrap();
        fs::write(home.join("role.yaml"), role.trim_start_matches("yaml")).unwrap();
        for file in ["db.crt", "db.key", "role.yaml"] {
            lab.put(&home.join(file), NODE, &format!("/root/{file}"), "600");
            fs::remove_file(home.join(file)).unwrap();
        }

        let script = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/support/lab/statefulset.sh"));
        lab.put(script, NODE, "/root/statefulset.sh", "755");
        lab.exec(NODE, &format!("/root/statefulset.sh {scheme} {storage}"));

        let set = Self { lab, scheme };
        set.log_in(set.lab.bastion());
        set.wait_for_members();
        set
    }

    /// Installs kubectl and a kubeconfig for an operator. The context `elsewhere` leads to a closed port.
    pub fn log_in(&self, bastion: &Bastion) {
        let home = bastion.home();
        for directory in ["bin", ".kube"] {
            fs::create_dir_all(home.join(directory)).unwrap();
        }
        let _exists = std::os::unix::fs::symlink(cache().join("kubernetes/bin/kubectl"), home.join("bin/kubectl"));
        let _exists = std::os::unix::fs::symlink(super::ETCDOPS, home.join("bin/etcdops"));

        fs::write(home.join(".kube/ca.crt"), self.lab.exec(NODE, "cat /etc/kubernetes/pki/ca.crt")).unwrap();
        let cluster =
            |name, server| json!({"name": name, "cluster": {"server": server, "certificate-authority": "ca.crt"}});
        let context = |name| json!({"name": name, "context": {"cluster": name, "user": "operator"}});
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "lab",
            "clusters": [cluster("lab", "https://etcd-1:6443"), cluster("elsewhere", "https://etcd-1:1")],
            "contexts": [context("lab"), context("elsewhere")],
            "users": [{"name": "operator", "user": {"token": self.kubectl("create token operator").trim()}}],
        });
        fs::write(home.join(".kube/config"), config.to_string()).unwrap();
    }

    pub fn wait_for_members(&self) {
        wait_until("all members serve", || self.etcdctl("endpoint health").code == Some(0));
    }

    /// Runs kubectl as the administrator, with the arguments of a shell command.
    #[track_caller]
    pub fn kubectl(&self, arguments: &str) -> String {
        self.lab.exec(NODE, &format!("kubectl -n store {arguments}"))
    }

    /// Runs etcdctl without kubectl, with the arguments of a shell command.
    pub fn etcdctl(&self, arguments: &str) -> Finished {
        let pki = self.lab.dir().join("pki").display().to_string();
        let endpoints = Self::PORTS.map(|port| format!("{}://{port}", self.scheme)).join(",");
        let tls = format!("--cacert {pki}/ca.crt --cert {pki}/client.crt --key {pki}/client.key");
        let etcdctl = binary_dir(DEFAULT_VERSION).join("etcdctl");
        let tls = if self.scheme == "https" { &tls } else { "" };
        let script = format!("{} --endpoints {endpoints} {tls} {arguments}", etcdctl.display());
        self.lab.bastion().command("sh", &["-c", &script]).output().unwrap().into()
    }

    /// The arguments of a command for the inventory `db.yaml`.
    pub fn arguments(command: &str) -> Vec<&str> {
        ["--config", "db.yaml", "--timeout", "30s"].into_iter().chain(command.split(' ')).collect()
    }

    pub fn etcdops(&self, command: &str) -> Finished {
        let output = self.lab.etcdops(&Self::arguments(command));
        println!("$ etcdops {command}\n{}{}", output.stdout, output.stderr);
        output
    }

    pub fn json(&self, command: &str) -> Value {
        let output = self.lab.etcdops(&Self::arguments(&format!("{command} -o json")));
        serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{output:#?}"))
    }

    /// The command lines of the processes that etcdops has started for the first operator.
    pub fn list_children(&self) -> Vec<String> {
        let variable = format!("KUBECONFIG={}/", self.lab.bastion().home().display());
        let processes = fs::read_dir("/proc").unwrap().flatten().map(|entry| entry.path());
        let own =
            processes.filter(|path| fs::read_to_string(path.join("environ")).is_ok_and(|env| env.contains(&variable)));
        own.filter_map(|path| fs::read_to_string(path.join("cmdline")).ok()).collect()
    }
}
