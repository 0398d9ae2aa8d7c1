//! Controls the lab from Rust. `Lab::up(&["--members", "3", "--tls"])` boots real hosts, and dropping the value shuts
//! them down.
//!
//! The options are those of `tests/lab/lab up`. The hosts are etcd-1, etcd-2 and so on, with the spares last. The lab
//! also shuts down if the test process dies.

#![expect(clippy::disallowed_methods, reason = "tests start processes of their own")]

mod account;
mod bastion;
mod forward;
mod hints;
mod kubeadm;
mod link;
mod logins;
mod name_server;
mod repair;
mod statefulset;
mod testbed;
mod traffic;
mod voters;
mod workstation;

use std::path::{Path, PathBuf};
use std::process::Output;
use std::sync::atomic::{AtomicU32, Ordering};
use std::{env, fs};

pub use account::Account;
pub use bastion::Bastion;
use bastion::{entry_script, run_as_root};
pub use forward::Forward;
pub use logins::{LoginCounts, PASSWORD};
pub use name_server::NameServer;
pub use statefulset::StatefulSet;
pub use testbed::RealHosts;
pub use workstation::Workstation;

const LAB_SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/lab/lab");
const ETCDOPS: &str = env!("CARGO_BIN_EXE_etcdops");
/// The timeout of every command, in seconds.
const COMMAND_TIMEOUT: &str = "300";

/// The exit code and output of a finished command.
#[derive(Clone, Debug)]
pub struct Finished {
    /// `None` if a signal killed the process.
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl Finished {
    /// Asserts the exit code, and that the output has all these parts, however it is wrapped. Returns the output.
    #[track_caller]
    pub fn assert_output(&self, code: i32, parts: &[&str]) -> String {
        let words: Vec<&str> = self.stdout.split_whitespace().chain(self.stderr.split_whitespace()).collect();
        let text = words.join(" ");
        let is_expected = self.code == Some(code) && parts.iter().all(|part| text.contains(part));
        assert!(is_expected, "expected {code} and {parts:?}, found {:?}:\n{}{}", self.code, self.stdout, self.stderr);
        text
    }

    /// Asserts that the command succeeded, and returns its stdout.
    #[track_caller]
    pub fn expect_success(self) -> String {
        assert_eq!(self.code, Some(0), "{self:#?}");
        self.stdout
    }
}

impl From<Output> for Finished {
    fn from(output: Output) -> Self {
        Self {
            code: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }
}

/// A lab that exists until it is dropped.
pub struct Lab {
    name: String,
    dir: PathBuf,
    bastion: Bastion,
    homes: tempfile::TempDir,
}

impl Lab {
    /// Boots a lab, with a healthy cluster unless `--no-start` is among the options (see `tests/lab/lab up --help`).
    ///
    /// Panics if this machine cannot run the lab or lacks the etcd version.
    pub fn up(options: &[&str]) -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let owner = std::process::id().to_string();
        let name = format!("test-{owner}-{}", COUNT.fetch_add(1, Ordering::Relaxed));

        let output = Finished::from(
            run_as_root(&[])
                .arg(LAB_SCRIPT)
                .args(["up", "--name", &name, "--owner-pid", &owner])
                .args(options)
                .output()
                .expect("the lab script starts"),
        );
        assert!(output.code == Some(0), "failed to start the lab:\n{}", output.stderr);

        let dir = env::var("ETCDOPS_LABS").unwrap_or_else(|_| "/run/etcdops-labs".to_owned());
        let dir = Path::new(&dir).join(&name);
        let homes = tempfile::tempdir().expect("a temporary directory");
        let bastion = Bastion::new(&dir, homes.path().join("bastion"));
        Self { name, dir, bastion, homes }
    }

    /// The lab's files: `etcdops.yaml`, `ssh/config`, `pki/`, …
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The operator's machine.
    pub fn bastion(&self) -> &Bastion {
        &self.bastion
    }

    /// Creates another bastion with the same network and inventory. It has its own home directory, and thus its own
    /// runs.
    pub fn other_bastion(&self, name: &str) -> Bastion {
        Bastion::new(&self.dir, self.homes.path().join(name))
    }

    /// Runs etcdops on the bastion without a terminal, and waits for it to exit.
    pub fn etcdops(&self, arguments: &[&str]) -> Finished {
        self.bastion.etcdops(arguments)
    }

    /// The name of the last backup in the backup store.
    #[track_caller]
    pub fn newest_backup(&self) -> String {
        let listed = self.etcdops(&["backups", "list", "-o", "json"]).expect_success();
        let listed: serde_json::Value = serde_json::from_str(&listed).expect("JSON");
        listed["backups"][0]["name"].as_str().expect("a backup").to_owned()
    }

    /// Runs etcdctl on the bastion with the lab's endpoints, certificates and user; it must succeed.
    #[track_caller]
    pub fn etcdctl(&self, arguments: &[&str]) -> String {
        self.try_etcdctl(arguments).expect_success()
    }

    /// Like `etcdctl`, but may fail.
    pub fn try_etcdctl(&self, arguments: &[&str]) -> Finished {
        self.run_via("etcdctl", arguments)
    }

    /// Runs etcdctl against one member, from that host's own network. Only a lab with a layout supports this.
    pub fn etcdctl_on(&self, host: &str, arguments: &[&str]) -> Finished {
        self.run_via(&format!("etcdctl-{host}"), arguments)
    }

    /// Runs a shell script on the host as root, bypassing ssh. It must succeed.
    #[track_caller]
    pub fn exec(&self, host: &str, script: &str) -> String {
        self.try_exec(host, script).expect_success()
    }

    /// Like `exec`, but may fail.
    pub fn try_exec(&self, host: &str, script: &str) -> Finished {
        self.run_via(host, &["sh", "-c", script])
    }

    /// Runs a shell script on the host through ssh, as the operator.
    pub fn ssh(&self, host: &str, script: &str) -> Finished {
        let config = self.dir.join("ssh/config");
        self.run_via("bastion", &["ssh", "-F", &config.to_string_lossy(), host, script])
    }

    /// Copies a local file to the host, with root as its owner.
    #[track_caller]
    pub fn put(&self, local: &Path, host: &str, path: &str, mode: &str) {
        let file = fs::File::open(local).expect("the file to copy");
        let output = Finished::from(
            run_as_root(&[])
                .arg(entry_script(&self.dir, host))
                .args(["sh", "-c"])
                .arg(format!("mkdir -p $(dirname {path}) && cat >{path} && chmod {mode} {path}"))
                .stdin(file)
                .output()
                .expect("the lab script starts"),
        );
        output.expect_success();
    }

    /// Applies a sed script to the bastion's /etc/hosts and SSH configuration. The first is a mount, so it is not replaced.
    #[track_caller]
    pub fn edit_names_of_bastion(&self, edit: &str) {
        let script =
            r#"for file in hosts ssh/config; do text=$(sed "$1" "$2/$file") && echo "$text" >"$2/$file"; done"#;
        let output = run_as_root(&[]).args(["sh", "-c", script, "sh", edit]).arg(&self.dir).output();
        Finished::from(output.expect("sh starts")).expect_success();
    }

    /// Copies a file or directory from the host into the home directory of the bastion.
    pub fn fetch(&self, host: &str, path: &str) {
        let (parent, name) = path.rsplit_once('/').expect("an absolute path");
        let file = fs::File::create(self.bastion.home().join("fetched.tar")).expect("a writable home");

        let mut pack = run_as_root(&[]);
        pack.arg(entry_script(&self.dir, host)).args(["tar", "-C", parent, "-c", name]).stdout(file);
        Finished::from(pack.output().expect("the lab script starts")).expect_success();

        let mut unpack = self.bastion.command("tar", &["--no-same-owner", "-xf", "fetched.tar"]);
        Finished::from(unpack.output().expect("tar starts")).expect_success();
    }

    /// Puts a script ahead of a tool on root's PATH.
    pub fn shadow_tool(&self, host: &str, tool: &str, script: &str) {
        self.exec(host, &format!("install /dev/stdin /usr/local/sbin/{tool} <<'END'\n{script}\nEND"));
    }

    /// Cuts the host's power.
    #[track_caller]
    pub fn kill(&self, host: &str) {
        self.lab("kill", &[host]).expect_success();
    }

    /// Kills a running etcd, and keeps systemd from restarting it this once, so that its unit fails.
    pub fn crash_etcd(&self, host: &str) {
        let script = "systemctl is-active --quiet etcd || exit 0
            drop_in=/run/systemd/system/etcd.service.d/no-restart.conf
            mkdir -p ${drop_in%/*}; printf '[Service]\\nRestart=no\\n' >$drop_in; systemctl daemon-reload
            systemctl kill -s KILL etcd
            while systemctl is-active --quiet etcd; do sleep 0.1; done
            rm $drop_in; systemctl daemon-reload";
        self.exec(host, script);
    }

    /// Powers the host on, and waits until sshd accepts logins.
    #[track_caller]
    pub fn start(&self, host: &str) {
        self.lab("start", &[host]).expect_success();
    }

    /// Disconnects the host. Options restrict this to firewall rules: `--from HOST|bastion`, `--port N`, `--one-way`,
    /// `--reject`.
    #[track_caller]
    pub fn cut(&self, host: &str, options: &[&str]) {
        self.lab("cut", &[&[host], options].concat()).expect_success();
    }

    /// Undoes every cut of the host.
    #[track_caller]
    pub fn heal(&self, host: &str) {
        self.lab("heal", &[host]).expect_success();
    }

    /// Sends SIGSTOP to the host's etcd.
    #[track_caller]
    pub fn freeze(&self, host: &str) {
        self.lab("freeze", &[host]).expect_success();
    }

    /// Sends SIGCONT to the host's etcd.
    #[track_caller]
    pub fn thaw(&self, host: &str) {
        self.lab("thaw", &[host]).expect_success();
    }

    /// Fills the disk of the data directory. The lab needs a small `--disk-mb`.
    #[track_caller]
    pub fn fill(&self, host: &str) {
        self.lab("fill", &[host]).expect_success();
    }

    /// Like `fill`, but leaves this much space free.
    #[track_caller]
    pub fn fill_except(&self, host: &str, kilobytes: u32) {
        self.lab("fill", &[host, "--leave-kb", &kilobytes.to_string()]).expect_success();
    }

    /// Frees the space that `fill` has used.
    #[track_caller]
    pub fn unfill(&self, host: &str) {
        self.lab("unfill", &[host]).expect_success();
    }

    /// Changes the host's etcd binaries to another version; the service is not restarted.
    #[track_caller]
    pub fn use_version(&self, host: &str, version: &str) {
        self.lab("use", &[host, version]).expect_success();
    }

    /// Runs a command through an entry script. This bypasses the lab script, whose startup takes longer than most
    /// commands.
    fn run_via(&self, name: &str, arguments: &[&str]) -> Finished {
        run_as_root(&[])
            .args(["timeout", "--kill-after=5", COMMAND_TIMEOUT])
            .arg(entry_script(&self.dir, name))
            .args(arguments)
            .output()
            .expect("`timeout` starts")
            .into()
    }

    fn lab(&self, command: &str, arguments: &[&str]) -> Finished {
        run_as_root(&[])
            .args(["timeout", "--kill-after=5", COMMAND_TIMEOUT, LAB_SCRIPT])
            .args([command, "--name", &self.name])
            .args(arguments)
            .output()
            .expect("the lab script starts")
            .into()
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        let output = Finished::from(
            run_as_root(&[])
                .arg(LAB_SCRIPT)
                .args(["down", "--name", &self.name])
                .output()
                .expect("the lab script starts"),
        );
        assert!(
            output.code == Some(0) || std::thread::panicking(),
            "failed to remove lab {}: {}",
            self.name,
            output.stderr
        );
    }
}
