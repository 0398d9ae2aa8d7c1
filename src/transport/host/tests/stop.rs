//! The order in which members stop, and for how long.

use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;

use super::super::ScriptVariables;
use super::super::shell::Scripts;
use super::*;
use crate::op;
use crate::transport::process;

fn stop(start_again: Option<u64>) -> HostOp {
    op::Stop { disable: false, start_again: start_again.map(Span::seconds) }.into()
}

#[tokio::test]
async fn the_last_member_runs_while_another_one_is_connected() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path().join("argv"), "sleep\n60\n");
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let peers = listener.local_addr().unwrap();
    let mut cluster = ClusterConfig::clone(&cluster(dir.path()));
    cluster.hosts[0].peer_url = Some(format!("http://{peers}"));
    let hosts = Hosts::new(Arc::new(cluster), &Logins::default());
    let ask = async |op: HostOp| hosts.perform("h", &op, None, TIMEOUT, &NoProgress).await.unwrap();
    let start = op::Start { enable: false, unfence: true };
    ask(start.into()).await;
    let runs = async || match ask(op::InspectService.into()).await {
        HostResponse::Service(service) => service.process.main_pid.is_some(),
        other => panic!("{other:?}"),
    };

    let member = TcpStream::connect(peers).unwrap();
    let accepted = listener.accept().unwrap();
    let stopping = ask(op::Fence { last: true }.into());
    tokio::pin!(stopping);
    tokio::select! {
        _ = &mut stopping => panic!("another member is connected"),
        runs = runs() => assert!(runs),
    }
    drop((member, accepted));
    stopping.await;
    assert!(!runs().await);
}

#[tokio::test]
async fn a_stop_waits_for_the_last_thread() {
    const PROGRAM: &str = "import ctypes, pathlib, signal, threading, time
signal.signal(signal.SIGTERM, signal.SIG_IGN)
threading.Thread(target=lambda: (time.sleep(3), pathlib.Path('finished').touch())).start()
pathlib.Path('started').touch()
ctypes.CDLL(None).pthread_exit(0)
";
    let world = World::new();
    write(world.path("main.py"), PROGRAM);
    write(world.path("argv"), "/usr/bin/python3\nmain.py\n");
    world.ask(op::Start { enable: false, unfence: false }.into()).await.unwrap();
    let started = async {
        while !Path::new(&world.path("started")).exists() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, started).await.unwrap();

    world.ask(stop(None)).await.unwrap();
    assert!(Path::new(&world.path("finished")).exists());
}

#[tokio::test]
async fn a_temporary_stop_ends_with_a_start_unless_a_permanent_one_follows() {
    let world = World::new();
    write(world.path("argv"), "sleep\n60\n");
    let service = async || match world.ask(op::InspectService.into()).await.unwrap() {
        HostResponse::Service(service) => service,
        other => panic!("{other:?}"),
    };
    let start = op::Start { enable: false, unfence: false };
    for ends_it in [stop(None), start.into()] {
        world.ask(stop(Some(3600))).await.unwrap();
        assert!(service().await.changes.restart_timer_armed, "before {ends_it:?}");
        world.ask(ends_it).await.unwrap();
        assert!(!service().await.changes.restart_timer_armed);
    }
    world.change(stop(Some(1)), "while").await.unwrap();
    let deadline = std::time::Instant::now() + TIMEOUT;
    while service().await.process.main_pid.is_none() {
        assert!(std::time::Instant::now() < deadline, "the timer has not started it");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    world.ask(stop(None)).await.unwrap();
}

/// Under systemd, whose programs are replaced by some that only record their arguments.
#[tokio::test]
async fn the_timer_of_an_earlier_stop_is_removed_before_etcd_stops() {
    let dir = tempfile::tempdir().unwrap();
    let told = dir.path().join("told");
    for program in ["systemctl", "systemd-run"] {
        let path = dir.path().join(program);
        let text = format!("#!/bin/sh\necho \"{program} $*\" >>{}\necho loaded\n", told.display());
        write(&path, text);
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
    }
    let host = Host::named("h");
    let scripts = Scripts { host: &host, cluster: "c" };
    let script = scripts.build_direct(&stop(None), &ScriptVariables::new()).unwrap();
    let path = format!("{}:/usr/bin:/bin", dir.path().display());
    let done = process::run(&["sh", "-c", &script.text], &[("PATH", &path)], TIMEOUT).await;
    assert_eq!(done.unwrap().code, Some(0));
    let told = std::fs::read_to_string(told).unwrap();
    let stops: Vec<&str> = told.lines().filter(|line| line.starts_with("systemctl stop")).collect();
    assert_eq!(
        stops,
        ["systemctl stop etcdops-start-again-etcd.timer", "systemctl stop --job-mode=ignore-requirements etcd.service"]
    );
}
