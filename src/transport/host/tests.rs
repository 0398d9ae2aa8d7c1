//! Every operation with a real shell on this machine, on a host of kind `process`: needs neither root nor systemd.

mod batch;
mod carry;
mod certificates;
mod cold;
mod compression;
mod dirs;
mod foreign_data;
mod foreign_processes;
mod holders;
mod idle;
mod keys;
mod links;
mod logs;
mod old_data;
mod old_data_dirs;
mod record;
mod revert_timer;
mod sent;
mod sharing;
mod stop;
mod upgrade;
mod upload;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::Hosts;
use crate::base::duration::Span;
use crate::cluster::host::{Become, ClusterConfig, FreezeCommands, Host, Service, ServiceKind, Shell};
use crate::op::host::script::Fragment;
use crate::op::host::{
    Command, DetachedState, FileState, HostOp, HostResponse, Marker, PathState, Restore, RunOutput, Tag,
};
use crate::op::{self, CallError, Fault, NoProgress};
use crate::transport::host::login::Logins;

/// Longer than any of this takes on a busy machine.
const TIMEOUT: Duration = Duration::from_mins(2);

fn write(path: impl AsRef<Path>, content: impl AsRef<[u8]>) {
    std::fs::File::create(path).and_then(|mut file| std::io::Write::write_all(&mut file, content.as_ref())).unwrap();
}

/// The functions of these fragments alone, without their dependencies.
fn join_fragments(fragments: &[Fragment]) -> String {
    fragments.iter().map(|fragment| fragment.text()).collect()
}

fn cluster(dir: &Path) -> Arc<ClusterConfig> {
    let host = Host {
        shell: Shell::Local,
        elevate: Become::None,
        service: Service {
            kind: ServiceKind::Process,
            assumed: false,
            unit: "etcd".to_owned(),
            env_file: None,
            process_dir: Some(dir.to_owned()),
            engine: None,
        },
        freeze: Some(FreezeCommands {
            on: format!("touch {}/frozen", dir.display()),
            off: format!("test -e {0}/stuck || rm {0}/frozen", dir.display()),
            check: Some(format!("test -e {}/frozen", dir.display())),
            busy: None,
        }),
        ..Host::named("h")
    };
    let other = Host {
        service: Service { process_dir: Some(dir.join("other")), ..host.service.clone() },
        name: "other".to_owned(),
        ..host.clone()
    };
    Arc::new(ClusterConfig { hosts: vec![host, other], ..crate::cluster::inventory::ClusterEntry::empty("c").config })
}

struct World {
    dir: tempfile::TempDir,
    hosts: Hosts,
}

impl World {
    fn new() -> Self {
        let dir = tempfile::Builder::new().prefix("it's a $(x) ").tempdir().unwrap();
        let hosts = Hosts::new(cluster(dir.path()), &Logins::default());
        Self { dir, hosts }
    }

    fn path(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }

    async fn ask(&self, op: HostOp) -> Result<HostResponse, CallError> {
        self.hosts.perform("h", &op, None, TIMEOUT, &NoProgress).await
    }

    async fn change(&self, op: HostOp, key: &str) -> Result<HostResponse, CallError> {
        self.hosts.perform("h", &op, Some(&tag(key)), TIMEOUT, &NoProgress).await
    }

    async fn stat(&self, path: &str) -> PathState {
        match self.ask(op::Stat { path: path.to_owned() }.into()).await.unwrap() {
            HostResponse::Stat(state) => state,
            other => panic!("{other:?}"),
        }
    }
}

fn tag(key: &str) -> Tag {
    Tag { run: "2026-11-20-1304-k3f9".parse().unwrap(), key: key.to_owned() }
}

fn run(script: &str) -> HostOp {
    op::Run { command: Command::Script(script.to_owned()), become_root: true }.into()
}

/// Writes a new text, if the file still has the old one (`None`: if there is still no file).
fn replace_text(path: &str, old: Option<&str>, new: &str) -> HostOp {
    op::WriteFile {
        path: path.to_owned(),
        content: new.to_owned(),
        mode: None,
        owner: None,
        expected: Some(FileState::from_content(old)),
    }
    .into()
}

#[tokio::test]
async fn files_are_replaced_as_a_whole_and_the_old_one_is_kept() {
    let world = World::new();
    let path = world.path("sub/a 'b' $(c)\nd");
    let write = |content: &str| op::WriteFile {
        path: path.clone(),
        content: content.to_owned(),
        mode: Some("640".to_owned()),
        owner: None,
        expected: None,
    };
    assert_eq!(world.stat(&path).await.kind, None);
    for (key, content) in [("one", "first\n"), ("two", "second `x` ${Y} 'z'\n\n")] {
        assert_eq!(world.change(write(content).into(), key).await.unwrap(), HostResponse::Done);
        let state = world.stat(&path).await;
        assert_eq!(state.content.as_deref(), Some(content));
        assert_eq!((state.kind.as_deref(), state.mode.as_str()), (Some("file"), "640"));
    }
    let kept = std::fs::read_dir(world.dir.path().join("state/2026-11-20-1304-k3f9/replaced")).unwrap();
    let kept: Vec<_> = kept.map(|entry| std::fs::read_to_string(entry.unwrap().path()).unwrap()).collect();
    assert_eq!(kept, ["first\n"]);
    // Without a tag the change is made in place.
    assert_eq!(world.ask(write("third").into()).await.unwrap(), HostResponse::Done);
    assert_eq!(world.stat(&path).await.content.as_deref(), Some("third"));
}

#[tokio::test]
async fn the_manifest_that_a_changed_one_will_replace_is_kept() {
    let world = World::new();
    let manifest = world.path("manifests/etcd.yaml");
    for (key, path) in [("1", manifest.clone()), ("2", world.path("manifests.etcdops/.etcd.yaml.later"))] {
        assert_eq!(world.change(replace_text(&path, None, key), key).await.unwrap(), HostResponse::Done);
    }
    let kept = format!("{}/{}", world.path("state/2026-11-20-1304-k3f9/replaced"), manifest.replace('/', "+"));
    assert_eq!(std::fs::read_to_string(kept).unwrap(), "1");
    assert_eq!(std::fs::read_to_string(manifest).unwrap(), "1", "it is still in use");
}

#[tokio::test]
async fn a_file_that_another_program_has_changed_is_not_overwritten() {
    let world = World::new();
    let path = world.path("etcd.env");
    assert_eq!(world.change(replace_text(&path, None, "a\n"), "1").await.unwrap(), HostResponse::Done);
    assert_eq!(world.change(replace_text(&path, Some("a\n"), "b\n"), "2").await.unwrap(), HostResponse::Done);
    for (key, old) in [("3", Some("a\n")), ("4", None)] {
        let error = world.change(replace_text(&path, old, "c\n"), key).await.unwrap_err();
        assert_eq!(error.fault, Fault::Refused, "{error}");
        assert!(error.message.contains("changed by another program"), "{error}");
    }
    let names = std::fs::read_dir(world.dir.path()).unwrap().flatten();
    let left: Vec<_> = names.map(|entry| entry.file_name()).collect();
    assert!(!left.iter().any(|name| name.to_string_lossy().contains("etcdops-new")), "{left:?}");
    assert_eq!(world.stat(&path).await.content.as_deref(), Some("b\n"));
}

#[tokio::test]
async fn a_file_arrives_only_with_its_digest() {
    let world = World::new();
    let local = world.path("local");
    let content = [0_u8, 255, 10, 39].repeat(300_000);
    write(&local, &content);
    let digest = crate::base::hash::sha256_hex(&content);
    let put = |sha256: &str| op::PutFile {
        local: local.clone(),
        path: world.path("there"),
        sha256: sha256.to_owned(),
        mode: None,
        owner: None,
    };
    let error = world.change(put(&"0".repeat(64)).into(), "bad").await.unwrap_err();
    assert_eq!((error.fault, world.stat(&world.path("there")).await.kind), (Fault::Refused, None), "{error}");
    assert_eq!(world.change(put(&digest).into(), "good").await.unwrap(), HostResponse::Done);
    let state = world.stat(&world.path("there")).await;
    assert_eq!((state.sha256.as_deref(), state.size), (Some(digest.as_str()), content.len() as u64));
}

/// Otherwise a bad disk would look like a bad network.
#[tokio::test]
async fn the_reason_is_shown_if_a_file_cannot_be_read() {
    let world = World::new();
    // The kernel gives this file a size, and refuses every read.
    let read = op::ReadPart { path: "/sys/class/net/lo/speed".to_owned(), offset: 0, length: 100 };
    for shell in ["new", "used again"] {
        let error = world.ask(read.clone().into()).await.unwrap_err();
        assert!(error.message.contains("could be read: dd: "), "{shell}: {error}");
        world.ask(op::Clock.into()).await.unwrap();
    }
}

#[tokio::test]
async fn a_link_to_a_file_stays_and_the_file_is_replaced() {
    let world = World::new();
    let (link, file) = (world.path("trusted.pem"), world.path("ca.crt"));
    write(&file, "old");
    std::os::unix::fs::symlink("ca.crt", &link).unwrap();
    let new = replace_text(&link, Some("old"), "new");
    for (key, op, content) in [("1", new, "new"), ("2", op::RestoreFiles { paths: vec![link.clone()] }.into(), "old")] {
        assert_eq!(world.change(op, key).await.unwrap(), HostResponse::Done);
        assert_eq!(std::fs::read_to_string(&file).unwrap(), content);
        assert!(std::fs::symlink_metadata(&link).unwrap().is_symlink());
    }
}

#[tokio::test]
async fn a_rename_never_overwrites() {
    let world = World::new();
    let rename = |from: &str, to: &str| op::Rename { from: world.path(from), to: world.path(to) };
    std::fs::create_dir(world.dir.path().join("a")).unwrap();
    assert_eq!(world.change(rename("a", "b").into(), "1").await.unwrap(), HostResponse::Done);
    std::fs::create_dir(world.dir.path().join("a")).unwrap();
    assert_eq!(world.change(rename("a", "b").into(), "2").await.unwrap_err().fault, Fault::Refused);
    assert_eq!(world.change(rename("none", "c").into(), "3").await.unwrap_err().fault, Fault::Missing);
    assert!(world.dir.path().join("a").exists() && world.dir.path().join("b").exists());
}

#[tokio::test]
async fn a_change_continues_after_a_timeout_and_is_never_started_twice() {
    let world = World::new();
    let quoted = |name: &str| format!("'{}'", world.path(name).replace('\'', "'\\''"));
    let op = run(&format!(
        "until [ -e {} ]; do sleep 0.02; done; echo x >>{}; echo out; exit 0",
        quoted("go"),
        quoted("count")
    ));
    let tag = tag("slow@h");
    let error = world.hosts.perform("h", &op, Some(&tag), Duration::from_secs(3), &NoProgress).await.unwrap_err();
    assert!(error.fault == Fault::Timeout && error.maybe_done, "{error:?}");
    let query = op::Detached { tag: tag.clone() };
    let observed = world.ask(query.clone().into()).await.unwrap();
    assert!(matches!(observed, HostResponse::Detached(DetachedState::Running { .. })), "{observed:?}");
    std::fs::File::create(world.path("go")).unwrap();
    let (first, second) = tokio::join!(
        world.hosts.perform("h", &op, Some(&tag), TIMEOUT, &NoProgress),
        world.hosts.perform("h", &op, Some(&tag), TIMEOUT, &NoProgress),
    );
    let ran = HostResponse::CommandOutput(RunOutput { code: 0, stdout: "out\n".to_owned(), stderr: String::new() });
    assert_eq!((first.unwrap(), second.unwrap()), (ran.clone(), ran));
    assert_eq!(std::fs::read_to_string(world.path("count")).unwrap(), "x\n");
    let Ok(HostResponse::Detached(DetachedState::Ended(ended))) = world.ask(query.into()).await else {
        panic!("it has ended");
    };
    assert_eq!((ended.code, ended.stdout.as_str()), (0, "out\n"));
    let absent = world.ask(op::Detached { tag: Tag { key: "other".to_owned(), ..tag } }.into()).await.unwrap();
    assert_eq!(absent, HostResponse::Detached(DetachedState::Absent));
}

#[tokio::test]
async fn a_killed_change_has_vanished() {
    let world = World::new();
    let tag = tag("dies");
    let op = run("kill -KILL $(cut -d' ' -f4 /proc/$PPID/stat); sleep 0.2");
    let error = world.hosts.perform("h", &op, Some(&tag), TIMEOUT, &NoProgress).await.unwrap_err();
    assert!(error.fault == Fault::ConnectionLost && error.maybe_done, "{error:?}");
    let observed = world.ask(op::Detached { tag }.into()).await.unwrap();
    assert_eq!(observed, HostResponse::Detached(DetachedState::Vanished));
}

#[tokio::test]
async fn the_output_of_a_failed_command_is_returned_whatever_its_status() {
    let world = World::new();
    for status in [1, 126, 127, 255] {
        let key = format!("s{status}");
        let Ok(HostResponse::CommandOutput(output)) =
            world.change(run(&format!("echo sad >&2; exit {status}")), &key).await
        else {
            panic!("a command ran");
        };
        assert_eq!((output.code, output.stderr.as_str()), (status, "sad\n"));
        let query = op::RunQuery {
            command: Command::Script(format!("echo out; echo err >&2; exit {status}")),
            become_root: true,
        };
        let HostResponse::CommandOutput(output) = world.ask(query.into()).await.unwrap() else {
            panic!("a command ran");
        };
        assert_eq!((output.code, output.stdout.as_str(), output.stderr.as_str()), (status, "out\n", "err\n"));
    }
}

#[tokio::test]
async fn a_hanging_query_ends_in_time_and_leaves_no_process() {
    let world = World::new();
    let mark = format!("sleep 61.{}", std::process::id());
    let query = op::RunQuery { command: Command::Script(mark.clone()), become_root: true };
    let error =
        world.hosts.perform("h", &query.into(), None, Duration::from_millis(400), &NoProgress).await.unwrap_err();
    assert!(error.fault == Fault::Timeout && !error.maybe_done, "{error:?}");
    let is_alive = || {
        std::fs::read_dir("/proc").unwrap().flatten().any(|entry| {
            std::fs::read(entry.path().join("cmdline"))
                .is_ok_and(|line| String::from_utf8_lossy(&line).replace('\0', " ").trim() == mark)
        })
    };
    let deadline = std::time::Instant::now() + Duration::from_secs(10);
    while is_alive() {
        assert!(std::time::Instant::now() < deadline, "the look still runs");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

fn marker(run: &str) -> Marker {
    Marker {
        run: run.parse().unwrap(),
        who: "o'hara@bastion".to_owned(),
        machine: "m".to_owned(),
        pid: 1,
        pid_started: 2,
        since: "2026-11-20T13:04:05Z".to_owned(),
        doing: "x \"y\" $(z)".to_owned(),
        unit: None,
    }
}

fn write_marker(marker: &Marker, adopt: bool) -> HostOp {
    op::WriteMarker { marker: marker.clone(), adopt }.into()
}

/// More calls than the host takes at a time: sshd refuses more than 10 sessions. The time that a call waits for its slot, even if that
/// is longer than its limit, does not count against the limit.
#[tokio::test]
async fn at_most_8_calls_run_at_a_time_and_waiting_does_not_use_up_their_limit() {
    let world = World::new();
    let dir = crate::base::quote::quote(&world.path("turns"));
    std::fs::create_dir(world.path("turns")).unwrap();
    let script = format!("cd {dir}; : >in.$$; set -- in.*; echo $#; sleep 4; rm in.$$");
    let slow = op::RunQuery { command: Command::Script(script), become_root: false }.into();
    let ask = || world.hosts.perform("h", &slow, None, Duration::from_secs(12), &NoProgress);
    let responses = futures_util::future::join_all((0..=3 * super::MAX_CONCURRENT_CALLS).map(|_| ask())).await;
    let at_once = responses.into_iter().map(|response| match response {
        Ok(HostResponse::CommandOutput(RunOutput { code: 0, stdout, .. })) => stdout.trim().parse().unwrap(),
        other => panic!("{other:?}"),
    });
    assert_eq!(at_once.max(), Some(8));
}

/// Makes the files that `etcdutl snapshot restore` makes.
const TOOL: &str = r#"#!/bin/sh
while [ $# -gt 0 ]; do case $1 in --data-dir) d=$2 ;; --wal-dir) w=$2 ;; esac; shift; done
mkdir -p "$d/member/snap" "${w:=$d/member/wal}"
echo keys >"$d/member/snap/db"
echo log >"$w/0.wal"
head -c 4000000 /dev/zero >>"$w/0.wal"
"#;

/// A restore with that tool.
fn restore_into(world: &World, into: String) -> Restore {
    let (tool, file) = (world.path("tool"), world.path("backup.db"));
    write(&tool, TOOL);
    std::fs::set_permissions(&tool, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    write(&file, "backup");
    Restore {
        tool,
        file,
        sha256: crate::base::hash::sha256_hex(b"backup"),
        into,
        wal_into: None,
        data_dir: String::new(),
        user: None,
        name: "h".to_owned(),
        initial_cluster: "h=http://h:2380".to_owned(),
        peer_urls: "http://h:2380".to_owned(),
        token: "t".to_owned(),
        bump: 0,
        pack: false,
        archive_subdir: None,
        build: None,
    }
}
