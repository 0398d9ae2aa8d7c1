//! A small tmpfs for the state of a sandbox. It exists in a namespace of its own, and disappears with the test.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use super::cli::{Cli, CliOutput, binary_path};

pub struct SmallDisk<'c> {
    cli: &'c Cli,
    /// Keeps the namespace until its standard input closes.
    holder: Child,
}

impl<'c> SmallDisk<'c> {
    /// Mounts it on `$XDG_STATE_HOME`, which has the journals and the default backup store.
    pub fn mount(cli: &'c Cli, mebibytes: u32) -> Self {
        let script = format!(r#"mount -t tmpfs -o size={mebibytes}m small "$XDG_STATE_HOME" && echo mounted && cat"#);
        let mut command = cli.command_at(Path::new("unshare"));
        command.args(["--map-root-user", "--mount", "sh", "-c", &script]);
        let mut holder = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();

        let mut line = String::new();
        BufReader::new(holder.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        assert_eq!(line, "mounted\n", "this test needs user namespaces");
        Self { cli, holder }
    }

    /// The path at which the test sees a file of the disk.
    pub fn path(&self, name: &str) -> PathBuf {
        PathBuf::from(format!("/proc/{}/root{}/{name}", self.holder.id(), self.cli.dir("state").display()))
    }

    /// Writes a file that takes all space except for `free_bytes`.
    pub fn fill(&self, free_bytes: u64) {
        let stats = rustix::fs::statvfs(self.path("")).unwrap();
        let mut zeros = io::repeat(0).take(stats.f_bavail * stats.f_frsize - free_bytes);
        let mut ballast = File::options().create(true).append(true).open(self.path("ballast")).unwrap();
        io::copy(&mut zeros, &mut ballast).unwrap();
    }

    pub fn remove_ballast(&self) {
        fs::remove_file(self.path("ballast")).unwrap();
    }

    /// Runs a shell command that sees the disk, and in which `etcdops` is the binary under test.
    pub fn run(&self, line: &str) -> CliOutput {
        self.cli.capture(&self.command(line).output().unwrap())
    }

    /// Like [`Self::run`], for a test that spawns the command itself.
    pub fn command(&self, line: &str) -> Command {
        let script = format!(r#"cd "$1" && PATH=$(dirname "$0"):$PATH && {line}"#);
        let mut command = self.cli.command_at(Path::new("nsenter"));
        command.args(["--target", &self.holder.id().to_string(), "--user", "--mount", "--preserve-credentials"]);
        command.args(["sh", "-c", &script]).arg(binary_path()).arg(self.cli.work());
        command
    }
}

impl Drop for SmallDisk<'_> {
    fn drop(&mut self) {
        // This closes the standard input first.
        let _ = self.holder.wait();
    }
}
