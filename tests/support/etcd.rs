//! Real etcd processes on loopback, with or without TLS. They are killed on drop.

use std::fs::{File, TryLockError};
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::certificates::CertificateAuthority;

/// The version that most tests use.
pub const DEFAULT_VERSION: &str = "3.5.35";

/// The directory in which `tests/setup` installs the binaries of this version.
pub fn binary_dir(version: &str) -> PathBuf {
    let cache = super::cache();
    let places = [cache.join("etcd").join(version), cache.join("etcd/releases").join(version)];
    let found = places.into_iter().find(|dir| dir.join("etcd").exists());
    found.unwrap_or_else(|| {
        panic!("etcd {version} not found in {}: run `tests/setup test` and `tests/setup releases`", cache.display())
    })
}

/// Runs the etcdctl in `dir` against one endpoint, and returns its stdout. It must succeed.
#[track_caller]
#[expect(clippy::disallowed_methods, reason = "tests start programs themselves")]
pub fn etcdctl(dir: &Path, endpoint: &str, argv: &[&str]) -> String {
    let output = Command::new(dir.join("etcdctl"))
        .env("ETCDCTL_API", "3")
        .args(["--endpoints", endpoint])
        .args(argv)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Opens a file whose lock is shared between the processes of all tests.
pub fn lock_file(name: &str) -> File {
    let dir = std::env::temp_dir().join(format!("etcdops-test-ports-{}", rustix::process::geteuid().as_raw()));
    std::fs::create_dir_all(&dir).unwrap();
    File::create(dir.join(name)).unwrap()
}

/// A port that is locked against other tests until it is dropped.
pub struct Port {
    pub number: u16,
    _lock: File,
}

impl Port {
    /// Picks a port below the range of the playground, whose stopped members leave their ports free, and below the
    /// kernel's ephemeral ports.
    pub fn take() -> Self {
        static NEXT: AtomicU16 = AtomicU16::new(0);
        let offset = u16::try_from(std::process::id() % 10_000).unwrap();
        for _ in 0..10_000 {
            let number = 10_000 + (offset + NEXT.fetch_add(1, Ordering::Relaxed)) % 10_000;
            let lock = lock_file(&number.to_string());
            match lock.try_lock() {
                Ok(()) => {}
                Err(TryLockError::WouldBlock) => continue,
                Err(TryLockError::Error(error)) => panic!("cannot lock a port: {error}"),
            }
            if TcpListener::bind((Ipv4Addr::LOCALHOST, number)).is_ok() {
                return Self { number, _lock: lock };
            }
        }
        panic!("no free port");
    }
}

/// One member's process, ports and directory.
pub struct Node {
    pub name: String,
    pub client: Port,
    pub peer: Port,
    pub dir: PathBuf,
    /// The URL that it advertises to clients instead of its own.
    pub advertised: Option<String>,
    child: Option<Child>,
}

/// A cluster of etcd processes.
pub struct Etcds {
    pub root: TempDir,
    pub version: String,
    pub nodes: Vec<Node>,
    pub ca: Option<CertificateAuthority>,
    flags: Vec<String>,
}

impl Etcds {
    /// Starts `count` members of `version` with these additional flags. Does not wait until they serve.
    pub fn start(version: &str, count: usize, secure: bool, flags: &[&str]) -> Self {
        let root = tempfile::Builder::new().prefix("etcdops-etcd-").tempdir().unwrap();
        let ca = secure.then(|| CertificateAuthority::new(root.path(), "etcdops test authority"));
        let mut cluster = Self {
            version: version.to_owned(),
            nodes: Vec::new(),
            flags: flags.iter().map(ToString::to_string).collect(),
            ca,
            root,
        };

        for index in 0..count {
            cluster.prepare(&format!("e{}", index + 1));
        }

        let members = cluster.initial_cluster();
        for index in 0..count {
            cluster.launch(index, &members, "new");
        }
        cluster
    }

    /// Adds a node without starting it, and returns its index.
    pub fn prepare(&mut self, name: &str) -> usize {
        let dir = self.root.path().join(name);
        std::fs::create_dir(&dir).unwrap();
        if let Some(ca) = &self.ca {
            ca.issue(&dir, "server", &["localhost", "127.0.0.1"]);
        }
        self.nodes.push(Node {
            name: name.to_owned(),
            client: Port::take(),
            peer: Port::take(),
            dir,
            advertised: None,
            child: None,
        });
        self.nodes.len() - 1
    }

    pub fn initial_cluster(&self) -> String {
        let members: Vec<String> =
            (0..self.nodes.len()).map(|index| format!("{}={}", self.nodes[index].name, self.peer_url(index))).collect();
        members.join(",")
    }

    fn scheme(&self) -> &'static str {
        if self.ca.is_some() { "https" } else { "http" }
    }

    pub fn url(&self, index: usize) -> String {
        format!("{}://127.0.0.1:{}", self.scheme(), self.nodes[index].client.number)
    }

    pub fn peer_url(&self, index: usize) -> String {
        format!("{}://127.0.0.1:{}", self.scheme(), self.nodes[index].peer.number)
    }

    pub fn urls(&self) -> Vec<String> {
        (0..self.nodes.len()).map(|index| self.url(index)).collect()
    }

    /// Starts a node. If it has data, etcd ignores `members` and `state`.
    #[expect(clippy::disallowed_methods, reason = "tests start etcd themselves")]
    pub fn launch(&mut self, index: usize, members: &str, state: &str) {
        let url = self.url(index);
        let peer_url = self.peer_url(index);
        let node = &self.nodes[index];

        let mut command = Command::new(binary_dir(&self.version).join("etcd"));
        // Hashing passwords at the usual cost would take longer than the tests that log in.
        command.env_clear().env("ETCD_BCRYPT_COST", "4").stdin(Stdio::null());
        for (flag, value) in [
            ("name", node.name.as_str()),
            ("data-dir", &node.dir.join("data").to_string_lossy()),
            ("listen-client-urls", &url),
            ("advertise-client-urls", node.advertised.as_ref().unwrap_or(&url)),
            ("listen-peer-urls", &peer_url),
            ("initial-advertise-peer-urls", &peer_url),
            ("initial-cluster", members),
            ("initial-cluster-state", state),
            ("heartbeat-interval", "50"),
            ("election-timeout", "500"),
        ] {
            command.arg(format!("--{flag}={value}"));
        }

        if let Some(issuer) = &self.ca {
            let file = |name: &str| node.dir.join(name).to_string_lossy().into_owned();
            let ca = issuer.certificate.to_string_lossy().into_owned();
            for part in ["", "peer-"] {
                command.arg(format!("--{part}cert-file={}", file("server.pem")));
                command.arg(format!("--{part}key-file={}", file("server.key")));
                command.arg(format!("--{part}trusted-ca-file={ca}"));
            }
            command.args(["--client-cert-auth", "--peer-client-cert-auth"]);
        }
        command.args(&self.flags);

        let log = File::options().create(true).append(true).open(node.dir.join("log")).unwrap();
        command.stdout(log.try_clone().unwrap()).stderr(log);
        self.nodes[index].child = Some(command.spawn().unwrap());
    }

    /// Starts a node that has data.
    pub fn start_again(&mut self, index: usize) {
        let members = self.initial_cluster();
        self.launch(index, &members, "existing");
    }

    fn signal(&self, index: usize, signal: Signal) {
        let child = self.nodes[index].child.as_ref().unwrap();
        kill_process(Pid::from_child(child), signal).unwrap();
    }

    /// Sends SIGSTOP. The ports still accept connections, but nothing responds.
    pub fn freeze(&self, index: usize) {
        self.signal(index, Signal::STOP);
    }

    pub fn thaw(&self, index: usize) {
        self.signal(index, Signal::CONT);
    }

    /// Sends SIGKILL, and waits for the exit.
    pub fn kill(&mut self, index: usize) {
        if let Some(mut child) = self.nodes[index].child.take() {
            child.kill().unwrap();
            child.wait().unwrap();
        }
    }

    pub fn log(&self, index: usize) -> String {
        std::fs::read_to_string(self.nodes[index].dir.join("log")).unwrap_or_default()
    }

    /// Runs etcdctl against one node, with this cluster's certificates.
    #[expect(clippy::disallowed_methods, reason = "tests use etcdctl as users do")]
    pub fn etcdctl(&self, index: usize, arguments: &[&str]) -> std::process::Output {
        let mut command = Command::new(binary_dir(&self.version).join("etcdctl"));
        command.env_clear().env("ETCDCTL_API", "3");
        command.args(["--endpoints", &self.url(index)]);
        if let Some(ca) = &self.ca {
            let (cert, key) = ca.client();
            command.arg("--cacert").arg(&ca.certificate);
            command.arg("--cert").arg(cert).arg("--key").arg(key);
        }
        command.args(arguments).output().unwrap()
    }

    /// Runs etcdctl, and returns its stdout. It must succeed.
    #[track_caller]
    pub fn control(&self, index: usize, arguments: &[&str]) -> String {
        let output = self.etcdctl(index, arguments);
        assert!(output.status.success(), "etcdctl {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// The path of a file in this cluster's directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }
}

impl Drop for Etcds {
    fn drop(&mut self) {
        for index in 0..self.nodes.len() {
            if std::thread::panicking() {
                let log = self.log(index);
                let last: Vec<&str> = log.lines().rev().take(6).collect();
                println!("last lines of {}: {last:#?}", self.nodes[index].name);
            }
            self.kill(index);
        }
    }
}
