//! A backup library that never answers, as one on a file server that is gone.

use std::io::Read;
use std::process::Stdio;

use rustix::fs::{CWD, FileType, Mode, mknodat};

use crate::support::cli::Cli;
use crate::support::etcd::Port;
use crate::support::wait_until;

#[test]
fn etcd_is_told_also_where_the_library_never_answers() {
    let cli = Cli::new();
    let nobody = Port::take();
    let backup = cli.work().join("store/here/one");
    std::fs::create_dir_all(&backup).unwrap();
    // Opening it blocks until another process writes.
    let pipe = backup.join("manifest.json");
    mknodat(CWD, &pipe, FileType::Fifo, Mode::from_raw_mode(0o600), 0).unwrap();
    let inventory = format!(
        "clusters: {{here: {{endpoints: ['http://127.0.0.1:{}'], backups: {{store: store}}}}}}\n",
        nobody.number
    );
    cli.write("etcdops.yaml", &inventory);
    let mut health = cli.program();
    health.args(["health", "-o", "json", "--timeout", "1s"]).stdout(Stdio::piped());
    let mut health = health.spawn().unwrap();
    wait_until("health ends", || health.try_wait().unwrap().is_some());
    let mut told = String::new();
    health.stdout.take().unwrap().read_to_string(&mut told).unwrap();
    assert!(told.contains("connection refused"), "{told}");
    assert!(told.contains("store/here does not respond"), "{told}");
}
