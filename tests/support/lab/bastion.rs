//! The machine from which an operator works.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use super::{COMMAND_TIMEOUT, ETCDOPS, Finished};

/// The operator's machine. Its processes see the local file system, and the lab's network and host names.
pub struct Bastion {
    lab: PathBuf,
    home: PathBuf,
}

impl Bastion {
    pub(super) fn new(lab: &Path, home: PathBuf) -> Self {
        fs::create_dir_all(&home).expect("a home directory");
        Self { lab: lab.to_owned(), home }
    }

    /// The operator's home directory, empty at first. Everything that etcdops records on the bastion is below it.
    pub fn home(&self) -> &Path {
        &self.home
    }

    /// A command on the bastion, which the test spawns itself. If the test runs as root, no sudo is in between, so
    /// signals reach the command. Standard input is empty by default.
    pub fn command(&self, program: &str, arguments: &[&str]) -> Command {
        let variables = self.variables();
        let mut command = run_as_root(&variables);
        command.arg(entry_script(&self.lab, "bastion")).arg(program).args(arguments).current_dir(&self.home);
        command
    }

    /// Runs etcdops without a terminal, and waits for it to exit.
    pub fn etcdops(&self, arguments: &[&str]) -> Finished {
        let argv = [&["--kill-after=5", COMMAND_TIMEOUT, ETCDOPS], arguments].concat();
        self.command("timeout", &argv).output().expect("`timeout` starts").into()
    }

    /// A command that runs etcdops, which the test spawns itself.
    pub fn etcdops_command(&self, arguments: &[&str]) -> Command {
        self.command(ETCDOPS, arguments)
    }

    pub(super) fn variables(&self) -> Vec<(String, String)> {
        let home = self.home.display().to_string();
        let below = |name: &str| format!("{home}/{name}");
        [
            ("PATH", format!("{home}/bin:/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin")),
            ("LANG", "C.UTF-8".to_owned()),
            ("HOME", home.clone()),
            ("XDG_CONFIG_HOME", below(".config")),
            ("XDG_DATA_HOME", below(".local/share")),
            ("XDG_STATE_HOME", below(".local/state")),
            ("XDG_CACHE_HOME", below(".cache")),
        ]
        .map(|(name, value)| (name.to_owned(), value))
        .into()
    }
}

/// The lab's script that runs a command on a host, or in the bastion.
pub(super) fn entry_script(lab: &Path, name: &str) -> PathBuf {
    lab.join("doors").join(name)
}

/// A command that runs as root, through sudo if needed. It gets exactly these variables, or inherits the environment if
/// there are none.
pub(super) fn run_as_root(variables: &[(String, String)]) -> Command {
    let is_root = rustix::process::geteuid().is_root();
    let mut command = Command::new(if is_root { "env" } else { "sudo" });
    if is_root {
        // If the test itself runs under sudo, the lab must not give its files to the user who called sudo.
        command.args(["--unset=SUDO_UID", "--unset=SUDO_GID"]);
    } else {
        command.args(["--non-interactive", "env"]);
    }

    if !variables.is_empty() {
        command.arg("--ignore-environment");
        if !is_root {
            command.args(["SUDO_UID", "SUDO_GID"].map(|name| format!("{name}={}", caller_id(name))));
        }
    }

    let inherited = ["ETCDOPS_CACHE", "ETCDOPS_LABS"].map(|name| (name, env::var(name)));
    for (name, value) in inherited {
        if let Ok(value) = value {
            command.arg(format!("{name}={value}"));
        }
    }

    command.args(variables.iter().map(|(name, value)| format!("{name}={value}"))).stdin(Stdio::null());
    command
}

fn caller_id(name: &str) -> u32 {
    if name == "SUDO_UID" { rustix::process::getuid().as_raw() } else { rustix::process::getgid().as_raw() }
}
