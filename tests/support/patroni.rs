//! Three real Patroni nodes with PostgreSQL on loopback. `tests/setup pods` installs them.

#![expect(clippy::disallowed_methods, reason = "tests start Patroni themselves")]

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::etcd::Port;
use super::lab::Bastion;
use super::wait_until;

const NAMES: [&str; 3] = ["pg1", "pg2", "pg3"];
/// In seconds. One cycle of Patroni takes one second.
const TTL: usize = 12;

/// The directory of the newest PostgreSQL server.
fn postgres_binaries() -> PathBuf {
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let found = versions.map(|version| version.path().join("bin")).filter(|bin| bin.join("postgres").exists()).max();
    found.filter(|_| Path::new("/usr/bin/patroni").exists()).expect("Patroni not found: run `tests/setup pods`")
}

fn index(name: &str) -> usize {
    NAMES.iter().position(|known| *known == name).unwrap()
}

struct Node {
    process: Option<Child>,
    api: Port,
    database: Port,
}

/// The cluster `demo` in the namespace `/db/`. Its nodes are stopped when it is dropped.
pub struct Patroni<'a> {
    nodes: [Node; 3],
    directory: TempDir,
    /// The nodes run in the network of this lab.
    bastion: Option<&'a Bastion>,
}

impl<'a> Patroni<'a> {
    /// Starts `pg1` as the primary, `pg2` as its synchronous standby, and `pg3` as an asynchronous replica. `urls` are
    /// etcd's client URLs.
    pub fn start(urls: &[String], bastion: Option<&'a Bastion>) -> Self {
        Self::start_with_api("etcd3", urls, bastion)
    }

    /// `api` is the section of the configuration: `etcd` for v2, or `etcd3`.
    pub fn start_with_api(api: &str, urls: &[String], bastion: Option<&'a Bastion>) -> Self {
        let directory = tempfile::Builder::new().prefix("etcdops-patroni-").tempdir_in("/tmp").unwrap();
        fs::set_permissions(directory.path(), fs::Permissions::from_mode(0o1777)).unwrap();
        let nodes = NAMES.map(|_| Node { process: None, api: Port::take(), database: Port::take() });
        let mut patroni = Self { nodes, directory, bastion };
        for name in NAMES {
            patroni.configure(name, api, urls);
            patroni.start_node(name);
            wait_until(&format!("{name} runs"), || patroni.role(name).is_some());
            if name == "pg2" {
                patroni.await_role(name, "Sync Standby");
            }
        }
        patroni
    }

    pub fn configure(&self, name: &str, api: &str, urls: &[String]) {
        let path = self.path(&format!("{name}.yml"));
        fs::write(&path, self.configuration(name, api, urls).to_string()).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
    }

    /// Switches the configuration of a node to TLS. `pki` has `ca.crt`, `client.crt` and `client.key`.
    pub fn configure_tls(&self, name: &str, urls: &[String], pki: &Path) {
        let mut configuration = self.configuration(name, "etcd3", urls);
        configuration["etcd3"]["protocol"] = "https".into();
        for (key, file) in [("cacert", "ca.crt"), ("cert", "client.crt"), ("key", "client.key")] {
            fs::copy(pki.join(file), self.path(file)).unwrap();
            fs::set_permissions(self.path(file), fs::Permissions::from_mode(0o644)).unwrap();
            configuration["etcd3"][key] = json!(self.path(file));
        }
        fs::write(self.path(&format!("{name}.yml")), configuration.to_string()).unwrap();
    }

    /// Stops Patroni on a node. PostgreSQL keeps running if the cluster is paused.
    pub fn stop_node(&mut self, name: &str) {
        self.signal(name, Signal::TERM);
        let process = &mut self.nodes[index(name)].process;
        wait_until("Patroni exits", || process.as_mut().unwrap().try_wait().unwrap().is_some());
        *process = None;
    }

    pub fn start_node(&mut self, name: &str) {
        let log = File::options().create(true).append(true).open(self.path(&format!("{name}.log"))).unwrap();
        // In a lab, the child may be sudo.
        let mut command = self.command(Path::new("/bin/sh"));
        command.args(["-c", "echo $$ >$0.pid && exec /usr/bin/patroni $0.yml", name]);
        command.stdout(log.try_clone().unwrap()).stderr(log);
        self.nodes[index(name)].process = Some(command.spawn().unwrap());
    }

    /// Kills Patroni on these nodes, and only then PostgreSQL. Otherwise a primary could notice that its standby is
    /// gone, and remove it from the `sync` key.
    pub fn kill(&mut self, names: &[&str]) {
        for name in names {
            self.signal(name, Signal::KILL);
        }
        for name in names {
            let _status = self.nodes[index(name)].process.take().as_mut().map(Child::wait);
            let _removed = fs::remove_file(self.path(&format!("{name}.pid")));
            let mut stop = self.command(&postgres_binaries().join("pg_ctl"));
            let _stopped = stop.args(["stop", "-m", "immediate", "-D", name]).output();
        }
    }

    pub fn await_role(&self, name: &str, role: &str) {
        wait_until(&format!("{name} is the {role}"), || self.role(name).as_deref() == Some(role));
    }

    pub fn await_primary(&self, name: &str) {
        self.await_role(name, "Leader");
        wait_until(&format!("{name} accepts writes"), || self.in_recovery(name) == Some(false));
    }

    /// Needed for a rolling restart. A member that stops rejects requests on open connections for 7 s, which is longer
    /// than the `retry_timeout` of the tests.
    pub fn use_default_timeouts(&self) {
        let count_reloads = || self.log("pg1").matches("nothing to reload").count();
        let before = count_reloads();
        self.control(&["edit-config", "--set", "ttl=30", "--set", "retry_timeout=10", "--force"]);
        wait_until("pg1 has the new timeouts", || count_reloads() > before);
    }

    pub fn in_recovery(&self, name: &str) -> Option<bool> {
        self.sql(name, "select pg_is_in_recovery()").map(|result| result == "t")
    }

    pub fn is_paused(&self) -> bool {
        let mut config = String::new();
        wait_until("Patroni's configuration is read", || {
            config = self.control(&["show-config"]);
            config.contains("loop_wait")
        });
        config.contains("pause: true")
    }

    /// Asserts that a node stays a replica without a leader for more cycles than fit in one TTL.
    #[track_caller]
    pub fn is_not_promoted(&self, name: &str) {
        let before = self.log(name).len();
        wait_until(&format!("{name} keeps declining the leader key"), || {
            assert_ne!(self.in_recovery(name), Some(false), "{name} was promoted");
            let declines =
                |line: &&str| line.contains("not the healthiest") || line.ends_with(&format!("I am ({name})"));
            self.log(name)[before..].lines().filter(declines).count() > TTL + 4
        });
    }

    fn configuration(&self, name: &str, section: &str, urls: &[String]) -> Value {
        let node = self.node(name);
        let [api, database] = [&node.api, &node.database].map(|port| format!("127.0.0.1:{}", port.number));
        let hosts: Vec<&str> = urls.iter().map(|url| url.trim_start_matches("http://")).collect();
        json!({
            "namespace": "/db/",
            "scope": "demo",
            "name": name,
            "restapi": {"listen": api, "connect_address": api},
            section: {"hosts": hosts},
            "bootstrap": {
                "dcs": {
                    "ttl": TTL, "loop_wait": 1, "retry_timeout": 4,
                    "synchronous_mode": true, "synchronous_mode_strict": true,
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
        &self.nodes[index(name)]
    }

    /// PostgreSQL does not run as root.
    fn command(&self, binary: &Path) -> Command {
        let mut command =
            self.bastion.map_or_else(|| Command::new("setpriv"), |bastion| bastion.command("setpriv", &[]));
        if rustix::process::geteuid().is_root() {
            command.args(["--reuid=postgres", "--regid=postgres", "--init-groups"]);
        }
        command.args(["env", "-i", "PATH=/usr/bin:/bin", "LANG=C.UTF-8"]);
        command
            .arg(format!("HOME={}", self.directory.path().display()))
            .arg(binary)
            .current_dir(self.directory.path())
            .stdin(Stdio::null());
        command
    }

    /// The output of patronictl.
    pub fn control(&self, argv: &[&str]) -> String {
        let output = self.command(Path::new("/usr/bin/patronictl")).args(["-c", "pg1.yml"]).args(argv).output();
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
    fn signal(&self, name: &str, signal: Signal) {
        let written = fs::read_to_string(self.path(&format!("{name}.pid"))).unwrap_or_default();
        if let Some(process) = &self.node(name).process {
            let pid = written.trim().parse().ok().and_then(Pid::from_raw);
            let _exited = kill_process(pid.unwrap_or_else(|| Pid::from_child(process)), signal);
        }
    }
}

impl Drop for Patroni<'_> {
    fn drop(&mut self) {
        self.kill(&NAMES);
        if std::thread::panicking() {
            for name in NAMES {
                let log = self.log(name);
                let last: Vec<&str> = log.lines().rev().take(30).collect();
                println!("last lines of {name}, newest first: {last:#?}");
            }
        }
    }
}
