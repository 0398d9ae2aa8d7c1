//! Two real Patroni nodes with PostgreSQL on loopback. `tests/setup pods` installs them.

#![expect(clippy::disallowed_methods, reason = "tests start Patroni themselves")]

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::etcd::Port;
use super::wait_until;

const NAMES: [&str; 2] = ["pg1", "pg2"];

/// The directory of the newest PostgreSQL server.
fn postgres_binaries() -> PathBuf {
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let found = versions.map(|version| version.path().join("bin")).filter(|bin| bin.join("postgres").exists()).max();
    found.filter(|_| Path::new("/usr/bin/patroni").exists()).expect("Patroni not found: run `tests/setup pods`")
}

struct Node {
    process: Option<Child>,
    api: Port,
    database: Port,
}

/// The cluster `demo` in the namespace `/db/`. Its nodes are stopped when it is dropped.
pub struct Patroni {
    nodes: [Node; 2],
    directory: TempDir,
}

impl Patroni {
    /// Starts `pg1` as the primary and `pg2` as its replica. `urls`: etcd's client URLs.
    pub fn start(urls: &[String]) -> Self {
        let directory = tempfile::Builder::new().prefix("etcdops-patroni-").tempdir_in("/tmp").unwrap();
        fs::set_permissions(directory.path(), fs::Permissions::from_mode(0o1777)).unwrap();
        let nodes = NAMES.map(|_| Node { process: None, api: Port::take(), database: Port::take() });
        let mut patroni = Self { nodes, directory };
        for (index, name) in NAMES.into_iter().enumerate() {
            let path = patroni.path(&format!("{name}.yml"));
            fs::write(&path, patroni.configuration(name, urls).to_string()).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
            let log = File::create(patroni.path(&format!("{name}.log"))).unwrap();
            let mut command = patroni.command(Path::new("/usr/bin/patroni"));
            command.arg(path).stdout(log.try_clone().unwrap()).stderr(log);
            patroni.nodes[index].process = Some(command.spawn().unwrap());
            wait_until(&format!("{name} runs"), || patroni.role(name).is_some());
        }
        patroni
    }

    fn configuration(&self, name: &str, urls: &[String]) -> Value {
        let node = self.node(name);
        let [api, database] = [&node.api, &node.database].map(|port| format!("127.0.0.1:{}", port.number));
        let hosts: Vec<&str> = urls.iter().map(|url| url.trim_start_matches("http://")).collect();
        json!({
            "namespace": "/db/",
            "scope": "demo",
            "name": name,
            "restapi": {"listen": api, "connect_address": api},
            "etcd3": {"hosts": hosts},
            "bootstrap": {
                "dcs": {
                    "ttl": 12, "loop_wait": 1, "retry_timeout": 4,
                    "postgresql": {"parameters": {"shared_buffers": "16MB", "fsync": "off"}},
                },
                "initdb": [{"wal-segsize": "1"}, "no-sync"],
                "pg_hba": ["host replication all 127.0.0.1/32 trust", "host all all 127.0.0.1/32 trust"],
            },
            "postgresql": {
                "listen": database,
                "connect_address": database,
                "data_dir": self.path(name),
                "bin_dir": postgres_binaries(),
                "pgpass": self.path(&format!("{name}.pgpass")),
                "basebackup": ["no-sync", {"checkpoint": "fast"}],
                "authentication": {
                    "superuser": {"username": "postgres", "password": "test"},
                    "replication": {"username": "repl", "password": "test"},
                },
                "parameters": {"unix_socket_directories": self.directory.path()},
            },
        })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn node(&self, name: &str) -> &Node {
        &self.nodes[NAMES.iter().position(|known| *known == name).unwrap()]
    }

    /// PostgreSQL does not run as root.
    fn command(&self, binary: &Path) -> Command {
        let mut command = Command::new("/usr/bin/setpriv");
        if rustix::process::geteuid().is_root() {
            command.args(["--reuid=postgres", "--regid=postgres", "--init-groups"]);
        }
        command.arg(binary).env_clear().env("PATH", "/usr/bin:/bin").env("LANG", "C.UTF-8");
        command.env("HOME", self.directory.path()).current_dir(self.directory.path()).stdin(Stdio::null());
        command
    }

    /// The output of patronictl.
    pub fn control(&self, words: &[&str]) -> String {
        let output = self.command(Path::new("/usr/bin/patronictl")).args(["-c", "pg1.yml"]).args(words).output();
        String::from_utf8_lossy(&output.unwrap().stdout).into_owned()
    }

    /// The role that `patronictl list` shows for a running node.
    pub fn role(&self, name: &str) -> Option<String> {
        let members: Vec<Value> = serde_json::from_str(&self.control(&["list", "--format", "json"])).ok()?;
        let is_up = |member: &&Value| member["State"] == "running" || member["State"] == "streaming";
        let member = members.iter().filter(is_up).find(|member| member["Member"] == name)?;
        member["Role"].as_str().map(str::to_owned)
    }

    /// The result of a statement, or `None` if it failed.
    pub fn sql(&self, name: &str, statement: &str) -> Option<String> {
        let mut command = self.command(&postgres_binaries().join("psql"));
        let port = self.node(name).database.number.to_string();
        let output =
            command.args(["-h", "127.0.0.1", "-p", &port, "-U", "postgres", "-Atc", statement]).output().unwrap();
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }

    pub fn log(&self, name: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.path(&format!("{name}.log"))).unwrap_or_default()).into_owned()
    }

    /// Sends a signal to the Patroni process of a node.
    pub fn signal(&self, name: &str, signal: Signal) {
        if let Some(process) = &self.node(name).process {
            let _exited = kill_process(Pid::from_child(process), signal);
        }
    }
}

impl Drop for Patroni {
    fn drop(&mut self) {
        for (index, name) in NAMES.into_iter().enumerate() {
            self.signal(name, Signal::KILL);
            let _status = self.nodes[index].process.as_mut().map(Child::wait);
            let mut stop = self.command(&postgres_binaries().join("pg_ctl"));
            let _stopped = stop.args(["stop", "-m", "immediate", "-D", name]).output();
            if std::thread::panicking() {
                let log = self.log(name);
                let last: Vec<&str> = log.lines().rev().take(30).collect();
                println!("last lines of {name}, newest first: {last:#?}");
            }
        }
    }
}
