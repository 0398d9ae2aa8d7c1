//! A real kube-apiserver and controller manager on loopback, with kubectl. `tests/setup pods` installs them.
//!
//! There are no nodes, so pods stay Pending. Controllers, the garbage collector, allocators and the watch cache are
//! real.

#![expect(clippy::disallowed_methods, reason = "tests start Kubernetes themselves")]

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use base64::Engine as _;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::certificates::CertificateAuthority;
use super::etcd::{Etcds, Port};
use super::lab::Finished;
use super::wait_until;

const API_SERVER: &str = "kube-apiserver";
const CONTROLLERS: &str = "kube-controller-manager";
const TOKEN: &str = "token-of-the-test";

/// The path of a Kubernetes binary.
fn binary(name: &str) -> PathBuf {
    let cache = super::cache();
    let path = cache.join("kubernetes/bin").join(name);
    assert!(path.exists(), "{} not found: run `tests/setup pods`", path.display());
    path
}

/// A process that is killed when it is dropped.
struct Process {
    child: Child,
    log: PathBuf,
}

impl Process {
    fn start(directory: &Path, name: &str, flags: &[String]) -> Self {
        let log = directory.join(format!("{name}.log"));
        let file = File::create(&log).unwrap();
        let mut command = Command::new(binary(name));
        command.env_clear().current_dir(directory).args(flags);
        command.stdin(Stdio::null()).stdout(file.try_clone().unwrap()).stderr(file);
        Self { child: command.spawn().unwrap(), log }
    }

    #[track_caller]
    fn assert_running(&mut self) {
        assert_eq!(self.child.try_wait().unwrap(), None, "see {}", self.log.display());
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _exited = self.child.kill();
        let _status = self.child.wait();
        if std::thread::panicking() {
            let log = fs::read_to_string(&self.log).unwrap_or_default();
            let last: Vec<&str> = log.lines().rev().take(8).collect();
            println!("last lines of {}, newest first: {last:#?}", self.log.display());
        }
    }
}

/// A control plane without nodes. Its processes are killed when it is dropped.
pub struct Kubernetes {
    controllers: Option<Process>,
    api_server: Option<Process>,
    etcd_flags: Vec<String>,
    port: Port,
    directory: TempDir,
}

impl Kubernetes {
    /// Starts the API server and the controller manager on `etcds`, and waits until both work.
    ///
    /// `keys` names the aescbc keys for Secrets, as in [`Self::restart_api_server`].
    pub fn start(etcds: &Etcds, keys: &[&str]) -> Self {
        let mut flags = vec![format!("--etcd-servers={}", etcds.urls().join(","))];
        if let Some(ca) = &etcds.ca {
            let (certificate, key) = ca.client();
            flags.push(format!("--etcd-cafile={}", ca.certificate.display()));
            flags.push(format!("--etcd-certfile={}", certificate.display()));
            flags.push(format!("--etcd-keyfile={}", key.display()));
        }
        Self::start_with(flags, keys)
    }

    /// Like [`Self::start`], for any etcd on loopback, such as a playground. `etcd_flags` must include
    /// `--etcd-servers`.
    pub fn start_with(etcd_flags: Vec<String>, keys: &[&str]) -> Self {
        let directory = tempfile::Builder::new().prefix("etcdops-kubernetes-").tempdir().unwrap();
        let mut kubernetes = Self { controllers: None, api_server: None, etcd_flags, port: Port::take(), directory };
        kubernetes.write_credentials();
        kubernetes.restart_api_server(keys);
        kubernetes.restart_controllers();
        kubernetes
    }

    /// Takes effect at the next restart of the API server.
    pub fn set_etcd_flags(&mut self, flags: Vec<String>) {
        self.etcd_flags = flags;
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.directory.path().join(name), text).unwrap();
    }

    fn write_credentials(&self) {
        let directory = self.directory.path();
        CertificateAuthority::new(directory, "kubernetes").issue(directory, "server", &["localhost", "127.0.0.1"]);
        let signer = rcgen::KeyPair::generate().unwrap();
        self.write("accounts.key", &signer.serialize_pem());
        self.write("accounts.pub", &signer.public_key_pem());
        self.write("tokens.csv", &format!("{TOKEN},admin,admin,system:masters\n"));

        let server = format!("https://127.0.0.1:{}", self.port.number);
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
            "clusters": [{"name": "test", "cluster": {"server": server, "certificate-authority": "ca.pem"}}],
            "users": [{"name": "admin", "user": {"token": TOKEN}}],
        });
        self.write("kubeconfig", &config.to_string());
    }

    /// Restarts the API server, and waits until it is ready.
    ///
    /// The first of `keys` encrypts Secrets, and all of them decrypt. A name always stands for the same key. Without
    /// keys, Secrets are stored in plain text.
    pub fn restart_api_server(&mut self, keys: &[&str]) {
        self.api_server = None;
        let mut flags = self.etcd_flags.clone();
        flags.push(format!("--secure-port={}", self.port.number));
        flags.extend(
            [
                "--bind-address=127.0.0.1",
                "--advertise-address=127.0.0.1",
                // The endpoints of the service `kubernetes` cannot be on loopback.
                "--endpoint-reconciler-type=none",
                "--service-cluster-ip-range=10.96.0.0/16",
                "--tls-cert-file=server.pem",
                "--tls-private-key-file=server.key",
                "--token-auth-file=tokens.csv",
                "--authorization-mode=RBAC",
                "--service-account-issuer=https://localhost",
                "--service-account-key-file=accounts.pub",
                "--service-account-signing-key-file=accounts.key",
            ]
            .map(str::to_owned),
        );

        if !keys.is_empty() {
            self.write("encryption.json", &encryption(keys).to_string());
            flags.push("--encryption-provider-config=encryption.json".to_owned());
        }

        let mut process = Process::start(self.directory.path(), API_SERVER, &flags);
        wait_until("the API server is ready", || {
            process.assert_running();
            self.is_ready()
        });
        self.api_server = Some(process);
    }

    /// Restarts the controller manager, and waits until its garbage collector works.
    ///
    /// It runs without leader election, so it survives an outage of etcd.
    pub fn restart_controllers(&mut self) {
        self.controllers = None;
        let flags = [
            "--kubeconfig=kubeconfig",
            "--secure-port=0",
            "--leader-elect=false",
            "--root-ca-file=ca.pem",
            "--service-account-private-key-file=accounts.key",
            "--flex-volume-plugin-dir=volume-plugins",
        ];
        let mut process = Process::start(self.directory.path(), CONTROLLERS, &flags.map(str::to_owned));

        let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "missing", "uid": "missing"});
        let metadata = json!({"name": "orphan", "namespace": "kube-system", "ownerReferences": [owner]});
        self.apply(&json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}).to_string());

        wait_until("the garbage collector deletes an orphan", || {
            process.assert_running();
            self.kubectl(&["get", "-n", "kube-system", "configmap", "orphan", "--ignore-not-found"]).is_empty()
        });
        self.controllers = Some(process);
    }

    /// Whether the API server's `/readyz` passes.
    pub fn is_ready(&self) -> bool {
        self.try_kubectl(&["get", "--raw", "/readyz", "--request-timeout=5s"]).code == Some(0)
    }

    /// Runs kubectl as an administrator, and returns its output. It must succeed.
    #[track_caller]
    pub fn kubectl(&self, arguments: &[&str]) -> String {
        self.try_kubectl(arguments).expect_success()
    }

    /// Runs kubectl, which may fail.
    pub fn try_kubectl(&self, arguments: &[&str]) -> Finished {
        let mut command = Command::new("timeout");
        command.env_clear().env("HOME", self.directory.path()).current_dir(self.directory.path());
        command.arg("120").arg(binary("kubectl")).arg("--kubeconfig=kubeconfig").args(arguments);
        command.stdin(Stdio::null()).output().unwrap().into()
    }

    /// Runs `kubectl apply` on this YAML or JSON. It must succeed.
    #[track_caller]
    pub fn apply(&self, manifest: &str) {
        self.write("applied.yaml", manifest);
        self.kubectl(&["apply", "-f", "applied.yaml"]);
    }
}

fn encryption(names: &[&str]) -> Value {
    let secret =
        |name: &str| base64::engine::general_purpose::STANDARD.encode(blake3::hash(name.as_bytes()).as_bytes());
    let keys: Vec<Value> = names.iter().map(|name| json!({"name": name, "secret": secret(name)})).collect();
    json!({
        "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
        "resources": [{"resources": ["secrets"], "providers": [{"aescbc": {"keys": keys}}, {"identity": {}}]}],
    })
}
