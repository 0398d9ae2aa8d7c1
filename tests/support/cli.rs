//! Runs the etcdops binary in a sandbox, with a cleared environment, a private home, a fixed width and no colors.

use std::fs::File;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::OnceLock;

use tempfile::TempDir;

use super::etcd::lock_file;

/// A playground takes its ports from an unused block of this size.
const PORT_BLOCK_SIZE: u16 = 40;

const NOBODY: u32 = 65_534;

/// A sandbox for commands, which is deleted on drop.
pub struct Cli {
    root: TempDir,
    environment: Vec<(String, String)>,
    binary: PathBuf,
    /// The user and group of the commands, if they differ from the test's.
    account: Option<u32>,
    reserved: OnceLock<TcpListener>,
    /// Removes the playground when its standard input closes, which also happens if the test is killed.
    cleanup: OnceLock<Child>,
}

/// The outcome of a command.
#[derive(Debug)]
pub struct CliOutput {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

impl Cli {
    pub fn new() -> Self {
        let root = tempfile::Builder::new().prefix("etcdops-cli-").tempdir().unwrap();
        for dir in ["home", "tmp", "work", "config", "data", "cache", "state", "runtime"] {
            std::fs::create_dir(root.path().join(dir)).unwrap();
        }
        Self {
            root,
            environment: Vec::new(),
            binary: binary_path().to_owned(),
            account: None,
            reserved: OnceLock::new(),
            cleanup: OnceLock::new(),
        }
    }

    /// A sandbox whose commands do not run as root. Its binary is `./etcdops`, because that user may be unable to read
    /// the build directory.
    pub fn unprivileged() -> Self {
        let mut cli = Self::new();
        cli.binary = cli.work().join("etcdops");
        // A copy by this process could leave the file open for writing in a child of another test, and it would not
        // start.
        assert!(cli.command_at(Path::new("cp")).arg(binary_path()).arg(&cli.binary).status().unwrap().success());

        if rustix::process::geteuid().is_root() {
            let owner = format!("{NOBODY}:{NOBODY}");
            let mut chown = cli.command_at(Path::new("chown"));
            assert!(chown.args(["-R", &owner]).arg(cli.root.path()).status().unwrap().success());
            cli.account = Some(NOBODY);
        }
        cli
    }

    /// A directory of the sandbox. Commands run in `work`.
    pub fn dir(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    pub fn work(&self) -> PathBuf {
        self.dir("work")
    }

    /// Sets an environment variable for all later commands.
    pub fn set(&mut self, name: &str, value: &str) {
        self.environment.push((name.to_owned(), value.to_owned()));
    }

    /// Writes a file below `work`.
    pub fn write(&self, name: &str, content: &str) -> PathBuf {
        let path = self.work().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        File::create(&path).and_then(|mut file| std::io::Write::write_all(&mut file, content.as_bytes())).unwrap();
        path
    }

    /// A command that runs etcdops in the sandbox.
    pub fn command(&self) -> Command {
        self.command_at(&self.binary)
    }

    /// A command that runs another binary in the sandbox.
    #[expect(clippy::disallowed_methods, reason = "tests start etcdops themselves")]
    pub fn command_at(&self, path: &Path) -> Command {
        let mut command = Command::new(path);
        command.env_clear().envs(self.environment()).current_dir(self.work()).stdin(Stdio::null());
        if let Some(id) = self.account {
            command.uid(id).gid(id);
        }
        command
    }

    /// The complete environment of a command.
    pub fn environment(&self) -> Vec<(String, String)> {
        let dir = |name: &str| self.dir(name).to_string_lossy().into_owned();
        let mut all = vec![
            ("PATH".to_owned(), "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin".to_owned()),
            ("HOME".to_owned(), dir("home")),
            ("TMPDIR".to_owned(), dir("tmp")),
            ("XDG_CONFIG_HOME".to_owned(), dir("config")),
            ("XDG_DATA_HOME".to_owned(), dir("data")),
            ("XDG_CACHE_HOME".to_owned(), dir("cache")),
            ("XDG_STATE_HOME".to_owned(), dir("state")),
            ("XDG_RUNTIME_DIR".to_owned(), dir("runtime")),
            ("COLUMNS".to_owned(), "100".to_owned()),
            ("NO_COLOR".to_owned(), "1".to_owned()),
            ("LANG".to_owned(), "C.UTF-8".to_owned()),
        ];
        all.extend(self.environment.iter().cloned());
        all
    }

    /// Runs etcdops with these arguments.
    #[must_use = "assert the exit code or the output"]
    pub fn run<S: AsRef<std::ffi::OsStr>>(&self, arguments: impl IntoIterator<Item = S>) -> CliOutput {
        let mut program = self.command();
        program.args(arguments);

        let starts_playground = program.get_args().take(2).eq(["playground", "up"]);
        let _lock = starts_playground.then(|| self.prepare_playground());
        let output = program.output().unwrap();
        self.reserve_ports();
        self.capture(&output)
    }

    /// Returns the lock to hold during `playground up`. Two playgrounds that start at the same moment can choose the
    /// same block of ports.
    fn prepare_playground(&self) -> File {
        self.cleanup.get_or_init(|| {
            let mut shell = self.command_at(Path::new("/bin/sh"));
            // `down` fails if a step that was still running starts a member meanwhile.
            let script = r#"read -r _; for _ in 1 2 3; do "$0" playground down && break; done"#;
            shell.args(["-c", script]).arg(&self.binary);
            shell.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
        });

        let lock = lock_file("playground");
        lock.lock().unwrap();
        lock
    }

    /// Listens on the last port in the block of this sandbox's playground. Otherwise another test's playground could
    /// take the ports while all members are stopped.
    fn reserve_ports(&self) -> Option<()> {
        let state = std::fs::read(self.dir("data").join("etcdops/playground/playground.json")).ok()?;
        let state: serde_json::Value = serde_json::from_slice(&state).ok()?;
        let client_port = u16::try_from(state["hosts"][0]["client_port"].as_u64()?).ok()?;
        self.reserved
            .set(
                TcpListener::bind((
                    Ipv4Addr::LOCALHOST,
                    client_port - client_port % PORT_BLOCK_SIZE + PORT_BLOCK_SIZE - 1,
                ))
                .ok()?,
            )
            .ok()
    }

    pub fn capture(&self, output: &Output) -> CliOutput {
        let text =
            |bytes: &[u8]| String::from_utf8_lossy(bytes).replace(self.root.path().to_string_lossy().as_ref(), "$ROOT");
        CliOutput {
            code: output.status.code().unwrap_or(-1),
            stdout: text(&output.stdout),
            stderr: text(&output.stderr),
        }
    }
}

impl Drop for Cli {
    fn drop(&mut self) {
        if let Some(cleanup) = self.cleanup.get_mut() {
            // `wait` closes the standard input first.
            let _status = cleanup.wait();
        }
    }
}

impl CliOutput {
    /// Asserts the exit code.
    #[track_caller]
    pub fn code(self, expected: i32) -> Self {
        assert_eq!(self.code, expected, "\nstdout:\n{}\nstderr:\n{}", self.stdout, self.stderr);
        self
    }

    /// Asserts the exact stdout. The sandbox's directory appears as `$ROOT`.
    #[track_caller]
    pub fn stdout(self, expected: &str) -> Self {
        assert_eq!(self.stdout, expected, "\nstderr:\n{}", self.stderr);
        self
    }

    /// Asserts the exact stderr.
    #[track_caller]
    pub fn stderr(self, expected: &str) -> Self {
        assert_eq!(self.stderr, expected, "\nstdout:\n{}", self.stdout);
        self
    }

    /// Asserts that stderr contains each part, regardless of line wrapping.
    #[track_caller]
    pub fn stderr_contains(self, parts: &[&str]) -> Self {
        let unwrapped = self.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
        for part in parts {
            assert!(self.stderr.contains(part) || unwrapped.contains(part), "no `{part}` in stderr:\n{}", self.stderr);
        }
        self
    }

    /// Asserts that stdout contains each part.
    #[track_caller]
    pub fn stdout_contains(self, parts: &[&str]) -> Self {
        for part in parts {
            assert!(self.stdout.contains(part), "no `{part}` in stdout:\n{}", self.stdout);
        }
        self
    }
}

/// The etcdops binary under test.
pub fn binary_path() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_etcdops"))
}
