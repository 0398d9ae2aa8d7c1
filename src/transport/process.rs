//! Starts processes on this machine. No other module does.

use std::ffi::OsString;
use std::io;
use std::process::{Output, Stdio};
use std::time::Duration;

use process_wrap::std::{CommandWrap, CommandWrapper, ProcessSession};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, ChildStdin, Command};

/// The number of bytes kept of each output stream; the rest is read and dropped.
const MAX_KEPT_BYTES: usize = 1024 * 1024;

/// A process that has exited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finished {
    /// Missing if a signal has killed the process.
    pub code: Option<i32>,
    /// At most 1 MiB.
    pub stdout: String,
    /// At most 1 MiB.
    pub stderr: String,
}

/// Runs a program to its end, without input. At the time limit it is killed, and the error is `TimedOut`.
pub async fn run(argv: &[&str], env: &[(&str, &str)], timeout: Duration) -> io::Result<Finished> {
    let mut command = command_in_own_group(argv)?;
    command.envs(env.iter().copied()).stdin(Stdio::null());
    let mut child = command.spawn()?;
    let stdout = child.stdout.take();
    let stderr = child.stderr.take();
    let work = async {
        let (stdout, stderr, status) = tokio::join!(read_truncated(stdout), read_truncated(stderr), child.wait());
        Ok(Finished { code: status?.code(), stdout: stdout?, stderr: stderr? })
    };
    tokio::time::timeout(timeout, work)
        .await
        .unwrap_or_else(|_| Err(io::Error::new(io::ErrorKind::TimedOut, "it did not end in time")))
}

/// Like [`run`], but in the directory `/` and without a terminal. The program's whole process group is killed at the
/// time limit, and if etcdops exits first.
pub(super) async fn run_isolated(argv: &[&str], env: &[(&str, OsString)], timeout: Duration) -> io::Result<Finished> {
    const WITHOUT_INPUT: [&str; 4] = ["/bin/sh", "-c", r#"exec "$@" </dev/null"#, "sh"];

    let mut command = command_without_terminal(&[&TETHERED, &WITHOUT_INPUT, argv].concat())?;
    command.current_dir("/");
    let Tethered { mut child, tether: _tether } = Tethered::start(command, env, "").await?;
    let group = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));

    // The leader is reaped last, so that its ID cannot belong to another group when the time is up.
    let stdout = child.stdout.take();
    let stderr = child.stderr.take();
    let work = async {
        let (stdout, stderr) = tokio::try_join!(read_truncated(stdout), read_truncated(stderr))?;
        Ok(Finished { code: child.wait().await?.code(), stdout, stderr })
    };
    if let Ok(finished) = tokio::time::timeout(timeout, work).await {
        return finished;
    }

    if let Some(group) = group {
        // The group may have exited in the meantime.
        let _ = kill_process_group(group, Signal::KILL);
    }
    Err(io::ErrorKind::TimedOut.into())
}

/// Starts a program with all three streams piped.
pub(crate) fn spawn(argv: &[&str]) -> io::Result<Child> {
    command_in_own_group(argv)?.stdin(Stdio::piped()).spawn()
}

/// Passes one line of its input to the command. If the input ends before the command does, it kills its process group.
const TETHER_SCRIPT: &str = r#"IFS= read -r tether_input
exec 3<&0
{ read -r _ <&3; kill -s KILL 0; } >/dev/null 2>&1 &
printf '%s\n' "$tether_input" 2>/dev/null | "$@" 3<&-
status=$?
{ kill -s KILL $!; wait; } 2>/dev/null
exit $status"#;
const TETHERED: [&str; 4] = ["/bin/sh", "-c", TETHER_SCRIPT, "sh"];

/// A process that cannot outlive this value, even if etcdops is killed.
pub(super) struct Tethered {
    pub(super) child: Child,
    tether: ChildStdin,
}

impl Tethered {
    /// `input` must be a single line.
    pub(super) async fn spawn(argv: &[&str], env: &[(&str, OsString)], input: &str) -> io::Result<Self> {
        Self::start(command_in_own_group(&[&TETHERED, argv].concat())?, env, input).await
    }

    /// Starts the program in a new session. It then cannot open the terminal, which would suspend it.
    pub(super) async fn spawn_without_terminal(argv: &[&str], env: &[(&str, OsString)]) -> io::Result<Self> {
        let mut command = command_without_terminal(&[&TETHERED, argv].concat())?;
        command.stdout(Stdio::null());
        Self::start(command, env, "").await
    }

    async fn start(mut command: Command, env: &[(&str, OsString)], input: &str) -> io::Result<Self> {
        let mut child = command.envs(env.iter().cloned()).stdin(Stdio::piped()).spawn()?;
        let mut tether = child.stdin.take().ok_or(io::ErrorKind::BrokenPipe)?;
        tether.write_all(format!("{input}\n").as_bytes()).await?;
        Ok(Self { child, tether })
    }

    /// Waits for the exit. What the process has started, such as a browser for a login, keeps running. Fails at once if
    /// either stream has more than `limit` bytes.
    pub(super) async fn wait_with_output(mut self, limit: u64) -> io::Result<Output> {
        let stdout = self.child.stdout.take();
        let stderr = self.child.stderr.take();
        let (stdout, stderr, status) =
            tokio::try_join!(read_limited(stdout, limit), read_limited(stderr, limit), self.child.wait())?;
        drop(self.tether);
        Ok(Output { status, stdout, stderr })
    }
}

async fn read_limited<R: AsyncRead + Unpin>(stream: Option<R>, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if let Some(stream) = stream {
        stream.take(limit + 1).read_to_end(&mut bytes).await?;
    }
    if bytes.len() as u64 > limit {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    Ok(bytes)
}

/// Where the standard streams of a child process lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Streams {
    Inherited,
    /// stderr is piped. stdin and stdout are `/dev/null`.
    StderrOnly,
}

/// Starts this program again in the foreground, with another environment. It shares the terminal, and Ctrl-C reaches both.
#[expect(clippy::disallowed_methods, reason = "this is the one place that starts processes")]
pub fn spawn_self(arguments: &[String], environment: &[(String, String)], streams: Streams) -> io::Result<Child> {
    let mut command = Command::new(OWN_BINARY);
    command.arg0("etcdops").args(arguments).env_clear();
    command.envs(environment.iter().map(|(name, value)| (name, value)));
    if streams == Streams::StderrOnly {
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
    }
    command.kill_on_drop(true).spawn()
}

/// Starts this program again in the background. It can outlive this process, and its input ends when this process does.
pub fn spawn_watcher(arguments: &[&str]) -> io::Result<Child> {
    let mut command = command_in_own_group(&[&[OWN_BINARY], arguments].concat())?;
    command.arg0("etcdops").stdin(Stdio::piped()).kill_on_drop(false).spawn()
}

/// This path also works if the program's file has been replaced. Only `rehearse` and `playground` use it, which need Linux.
const OWN_BINARY: &str = "/proc/self/exe";

/// Raises the limit of open files and connections as far as allowed: a shell's default is lower.
pub fn raise_open_file_limit() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    // macOS has no hard limit, but rejects an unlimited soft one.
    let wanted = Rlimit { current: maximum.or(Some(10_240)), maximum };
    // If this fails, clusters without a free connection are reported as such.
    let _ = setrlimit(Resource::Nofile, wanted);
}

/// Variables that may contain a password of etcd. Programs that etcdops starts do not need them, and ssh would even pass them to a
/// `ProxyCommand`.
///
/// The `AWS_*` variables are inherited on purpose. A `ProxyCommand` or a `Match exec` that calls the AWS CLI needs them.
const SECRET_VARIABLES: [&str; 4] = ["ETCDOPS_PASSWORD", "ETCDOPS_USER", "ETCDCTL_PASSWORD", "ETCDCTL_USER"];

/// For commands of the operator that call etcdctl.
pub(crate) fn read_etcdctl_credentials() -> Vec<(&'static str, String)> {
    let names = SECRET_VARIABLES.into_iter().filter(|name| name.starts_with("ETCDCTL_"));
    names.filter_map(|name| Some((name, std::env::var(name).ok()?))).collect()
}

/// A command without our secrets, and with its own process group, so that Ctrl-C at the terminal does not reach it.
fn command_in_own_group(argv: &[&str]) -> io::Result<Command> {
    let mut command = command_without_secrets(argv)?;
    command.process_group(0);
    Ok(command)
}

/// A command without our secrets, in a session and a process group of its own.
fn command_without_terminal(argv: &[&str]) -> io::Result<Command> {
    let mut command = command_without_secrets(argv)?;
    ProcessSession.pre_spawn(command.as_std_mut(), &CommandWrap::with_new("", |_| {}))?;
    Ok(command)
}

#[expect(clippy::disallowed_methods, reason = "this is the one place that starts processes")]
fn command_without_secrets(argv: &[&str]) -> io::Result<Command> {
    let (program, arguments) =
        argv.split_first().ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "no program to start"))?;
    let mut command = Command::new(program);
    command.args(arguments).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    for name in SECRET_VARIABLES {
        command.env_remove(name);
    }
    Ok(command)
}

async fn read_truncated<R: AsyncRead + Unpin>(stream: Option<R>) -> io::Result<String> {
    let Some(mut stream) = stream else {
        return Ok(String::new());
    };
    let mut kept = Vec::new();
    let mut buffer = vec![0; 16 * 1024];
    loop {
        let count = stream.read(&mut buffer).await?;
        if count == 0 {
            return Ok(String::from_utf8_lossy(&kept).into_owned());
        }
        let to_keep = MAX_KEPT_BYTES.saturating_sub(kept.len()).min(count);
        kept.extend_from_slice(&buffer[..to_keep]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_finished_process_has_its_exit_code_and_output() {
        let done = run(&["sh", "-c", "echo out; echo err >&2; exit $N"], &[("N", "7")], Duration::from_secs(10))
            .await
            .unwrap();
        assert_eq!((done.code, done.stdout.as_str(), done.stderr.as_str()), (Some(7), "out\n", "err\n"));
    }

    #[tokio::test]
    async fn a_process_that_exceeds_the_limit_is_killed() {
        let error = run(&["sleep", "60"], &[], Duration::from_millis(100)).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        assert!(run(&[], &[], Duration::from_secs(1)).await.is_err());
    }
}
