//! A backup store that hangs, as on an unreachable file server.

use std::io::Read;
use std::process::Stdio;

use rustix::fs::{CWD, FileType, Mode, mknodat};

use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds, Port};
use crate::support::wait_until;

fn with_hung_store(endpoint: &str) -> Cli {
    let cli = Cli::new();
    let backup = cli.work().join("store/here/one");
    std::fs::create_dir_all(&backup).unwrap();
    // Opening it blocks until another process writes.
    let pipe = backup.join("manifest.json");
    mknodat(CWD, &pipe, FileType::Fifo, Mode::from_raw_mode(0o600), 0).unwrap();
    let inventory = format!("clusters: {{here: {{endpoints: ['{endpoint}'], backups: {{store: store}}}}}}\n");
    cli.write("etcdops.yaml", &inventory);
    cli
}

#[test]
fn a_state_is_accepted_although_the_store_does_not_respond() {
    let etcds = Etcds::start(DEFAULT_VERSION, 1, false, &[]);
    wait_until("etcd serves", || etcds.etcdctl(0, &["put", "k", "v"]).status.success());
    let cli = with_hung_store(&etcds.url(0));
    let mut health = cli.command();
    health.args(["health", "--no-ssh", "--accept-state"]).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut health = health.spawn().unwrap();
    wait_until("health ends", || health.try_wait().unwrap().is_some());
    let message = String::from_utf8(health.wait_with_output().unwrap().stderr).unwrap();
    assert!(
        message.contains("Accepted the current state") && message.contains("may still be marked as suspect"),
        "{message}"
    );
}

#[test]
fn health_reports_etcd_even_if_the_store_hangs() {
    let nobody = Port::take();
    let cli = with_hung_store(&format!("http://127.0.0.1:{}", nobody.number));
    let mut health = cli.command();
    health.args(["health", "-o", "json", "--timeout", "1s"]).stdout(Stdio::piped());
    let mut health = health.spawn().unwrap();
    wait_until("health ends", || health.try_wait().unwrap().is_some());
    let mut told = String::new();
    health.stdout.take().unwrap().read_to_string(&mut told).unwrap();
    assert!(told.contains("connection refused"), "{told}");
    assert!(told.contains("store/here does not respond"), "{told}");
}
