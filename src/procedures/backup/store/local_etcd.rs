//! A temporary etcd on this machine. It listens only on sockets in its private directory, and cannot outlive etcdops.

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tokio::process::Child;

use super::{BackupStore, workspace};
use crate::base::clock;
use crate::base::directory;
use crate::base::draft::{self, DirDraft};
use crate::base::files::{FileError, read_prefix, write_private};
use crate::base::id::RunId;
use crate::etcd_files::data_dir::DATABASE;
use crate::transport::process;

/// The sockets in etcd's directory. Up to 3.4 etcd also connects to them as if they were addresses: nothing may listen
/// there.
pub(super) const CLIENT: &str = "localhost:0";
pub(super) const PEER: &str = "localhost:1";

/// etcd opens its database before it reads anything large.
const OPEN_TIMEOUT: Duration = Duration::from_secs(20);
const OPEN_EVERY: Duration = Duration::from_millis(10);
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

/// Fails for a script. It may drop the arguments that confine etcd, and start the real member.
pub fn check_executable(etcd: &Path) -> Result<(), String> {
    const MAGIC_NUMBERS: [&[u8]; 3] = [b"\x7fELF", b"\xcf\xfa\xed\xfe", b"\xca\xfe\xba\xbe"];

    let start = read_prefix(etcd, 4).map_err(|error| format!("{}: {error}", etcd.display()))?;
    if MAGIC_NUMBERS.iter().any(|magic| start.starts_with(magic)) {
        return Ok(());
    }
    Err(format!("{} is a script, which may start a real member", etcd.display()))
}

/// The settings that confine etcd to its working directory.
///
/// They go into a configuration file. A launcher may add its own `--config-file`, with which etcd ignores every flag
/// except for a later `--config-file`.
pub(super) fn isolation_settings() -> Value {
    json!({
        "data-dir": "data",
        "listen-client-urls": format!("unix://{CLIENT}"),
        "advertise-client-urls": format!("unix://{CLIENT}"),
        "listen-peer-urls": format!("unix://{PEER}"),
    })
}

pub(super) struct LocalEtcd {
    pub(super) child: Child,
    /// Closing it kills etcd, and waiting for the child would close it.
    _lifeline: Option<tokio::process::ChildStdin>,
}

impl LocalEtcd {
    pub(super) fn start(binary: &str, dir: &Path, settings: &Value) -> io::Result<Self> {
        write_private(&dir.join("etcd.yaml"), settings.to_string().as_bytes()).map_err(io::Error::other)?;

        let dir = dir.display().to_string();
        let mut child = process::spawn(&["sh", "-c", START, &dir, binary, "--config-file=etcd.yaml"])?;
        Ok(Self { _lifeline: child.stdin.take(), child })
    }

    /// Waits until etcd has locked the database in `dir`, or has exited. A launcher that drops its arguments never does.
    pub(super) async fn confirm_data_dir(&mut self, dir: &Path) -> io::Result<()> {
        let database = dir.join("data").join(DATABASE);
        let is_locked = || directory::open(&database).is_ok_and(|file| file.try_lock_shared().is_err());

        let deadline = Instant::now() + OPEN_TIMEOUT;
        while self.child.try_wait()?.is_none() && !is_locked() {
            if Instant::now() > deadline {
                return Err(io::Error::other("etcd has not opened the temporary data directory, and was killed"));
            }
            tokio::time::sleep(OPEN_EVERY).await;
        }
        Ok(())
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
