//! The memory for reading a large backup: a bounded part of the file, regardless of its size.

use std::fs;
use std::path::Path;

use etcd_client::Client;
use serde_json::Value;

use crate::support::cli::{Cli, binary_path};
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::keys::key;
use crate::support::wait_until;

/// Two clusters: the backups of `c` are plain, those of `e` encrypted.
fn inventory(to: &str) -> String {
    let cluster = |name: &str, backups: &str| {
        format!("  {name}:\n    endpoints: [http://127.0.0.1:1]\n    backups: {{store: library{backups}}}\n")
    };
    let encrypted = cluster("e", &format!(", encrypt: {{to: [{to}], identity: key}}"));
    format!("clusters:\n{}{encrypted}", cluster("c", ""))
}

/// Runs a command and says the most memory that it had, in KiB.
const MEASURE: &str = "\
import resource, subprocess, sys
ended = subprocess.run(sys.argv[1:], stdout=subprocess.DEVNULL).returncode
print(ended, resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)";

/// The most memory, in bytes, that the program had while it did this.
#[expect(clippy::disallowed_methods, reason = "tests start programs themselves")]
pub fn most(cli: &Cli, words: &[&str]) -> u64 {
    let mut command = std::process::Command::new("python3");
    command.args(["-c", MEASURE]).arg(binary_path()).args(words);
    let output = command.env_clear().envs(cli.environment()).current_dir(cli.work()).output().unwrap();
    let told = String::from_utf8(output.stdout.clone()).unwrap();
    let (code, most) = told.trim().split_once(' ').unwrap_or_else(|| panic!("{output:?}"));
    assert_eq!(code, "0", "{words:?}: {output:?}");
    most.parse::<u64>().unwrap() * 1024
}

/// As if another reader had read it: its pages are read again, not only its digest.
pub fn forget_reader(manifest: &Path) {
    let mut text: Value = serde_json::from_str(&fs::read_to_string(manifest).unwrap()).unwrap();
    text.as_object_mut().unwrap().remove("reader").unwrap();
    etcdops::base::files::replace(manifest, text.to_string().as_bytes()).unwrap();
}

#[test]
fn large_backup_is_read_with_bounded_memory() {
    let etcds = Etcds::start(DEFAULT_VERSION, 1, false, &["--quota-backend-bytes=140000000"]);
    wait_until("etcd serves", || etcds.etcdctl(0, &["put", "first", "1"]).status.success());
    let save = |name: &str| {
        let path = etcds.path(name);
        etcds.control(0, &["snapshot", "save", &path.to_string_lossy()]);
        path
    };
    let small = save("small.db");
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let mut client = Client::connect([etcds.url(0)], None).await.unwrap();
        for number in 0..80 {
            client.put(format!("large{number}"), vec![7; 1_400_000], None).await.unwrap();
        }
    });
    let large = save("large.db");
    let size = fs::metadata(&large).unwrap().len();
    assert!(size > 100_000_000, "{size}");

    let cli = Cli::new();
    // The database is large enough here to reveal a quota below the default: only the metrics contain it.
    let health = cli.run(["health", "-o", "json", "--endpoints", &etcds.url(0)]).code(0);
    let _ = health.stdout_contains(&["of the quota of 134 MiB"]);
    cli.write("etcdops.yaml", &inventory(&key(&cli.work().join("key"))));
    let taken_in = |cluster: &str, path: &Path, name: &str| {
        let path = path.to_string_lossy();
        let of = ["--cluster", cluster];
        let added = most(&cli, &[&["backups", "add", &path, "--name", name][..], &of].concat());
        forget_reader(&cli.work().join(format!("library/{cluster}/{name}/manifest.json")));
        let verify = [&["backups", "verify", name][..], &of].concat();
        let read = most(&cli, &verify);
        // Now by its digest alone.
        [added, read, most(&cli, &verify)]
    };
    for cluster in ["c", "e"] {
        let (least, most) = (taken_in(cluster, &small, "small"), taken_in(cluster, &large, "large"));
        for (what, (least, most)) in ["add", "verify", "verify by digest"].iter().zip(least.into_iter().zip(most)) {
            let more = most.saturating_sub(least);
            println!("{cluster}, {what}: {least} and {most} bytes for {size}");
            assert!(more < size / 4, "{cluster}, {what}: {more} bytes more for a file of {size}");
        }
    }
}
