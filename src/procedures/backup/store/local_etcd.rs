//! A temporary etcd on this machine. It listens only on sockets in its private directory, and cannot outlive etcdops.

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use tokio::process::Child;

use super::{BackupStore, workspace};
use crate::base::clock;
use crate::base::draft::{self, DirDraft};
use crate::base::files::FileError;
use crate::base::id::RunId;
use crate::transport::process;

/// The sockets in etcd's directory. Up to 3.4 etcd also connects to them as if they were addresses: nothing may listen
/// there.
pub(super) const CLIENT: &str = "localhost:0";
pub(super) const PEER: &str = "localhost:1";

const END_EVERY: Duration = Duration::from_millis(1);
/// The longest wait for its end: a process that waits for a hanging disk does not end even when it is killed.
const END_TIMEOUT: Duration = Duration::from_secs(10);
/// Runs a binary in the directory $0. When this process ends, for whatever reason, its pipe to the shell closes, and
/// the binary is killed with its process group.
const START: &str = r#"cd "$0" && exec 3<&0 && { (cat <&3; kill -s KILL 0) >/dev/null 2>&1 & } &&
exec env -i PATH="$PATH" ETCD_UNSUPPORTED_ARCH=arm64 "$@" >log 2>&1 </dev/null 3<&-"#;

impl BackupStore {
    /// A private directory, which is removed when the draft is dropped.
    pub(super) fn create_etcd_dir(&self) -> Result<DirDraft, FileError> {
        let parent = workspace(&self.dir);
        draft::remove_stale_drafts(&parent);
        DirDraft::begin(&parent, &format!("boot-{}", RunId::new(clock::now())))
    }
}

/// The flags that confine etcd to its working directory.
pub(super) fn isolation_flags() -> Vec<String> {
    vec![
        "--data-dir=data".to_owned(),
        format!("--listen-client-urls=unix://{CLIENT}"),
        format!("--advertise-client-urls=unix://{CLIENT}"),
        format!("--listen-peer-urls=unix://{PEER}"),
    ]
}

pub(super) struct LocalEtcd {
    pub(super) child: Child,
    /// Closing it kills etcd, and waiting for the child would close it.
    _lifeline: Option<tokio::process::ChildStdin>,
}

impl LocalEtcd {
    pub(super) fn start(binary: &str, dir: &Path, flags: &[String]) -> io::Result<Self> {
        let dir = dir.display().to_string();
        let mut argv = vec!["sh", "-c", START, &dir, binary];
        argv.extend(flags.iter().map(String::as_str));

        let mut child = process::spawn(&argv)?;
        Ok(Self { _lifeline: child.stdin.take(), child })
    }
}

impl Drop for LocalEtcd {
    /// Ends etcd before its directory is removed, even if the caller has stopped waiting.
    fn drop(&mut self) {
        let _killed = self.child.start_kill();
        let until = Instant::now() + END_TIMEOUT;
        while matches!(self.child.try_wait(), Ok(None)) && Instant::now() < until {
            std::thread::sleep(END_EVERY);
        }
    }
}

pub(super) fn read_log(dir: &Path) -> String {
    std::fs::read_to_string(dir.join("log")).unwrap_or_default()
}

/// Why etcd ended: the message of a panic rather than the last line, which is a place in its code.
pub(super) fn last_line(log: &str) -> String {
    let panic = log.lines().rfind(|line| line.starts_with("panic:"));
    let line = panic.or_else(|| log.lines().last()).unwrap_or("no output");
    line.chars().take(300).collect()
}
