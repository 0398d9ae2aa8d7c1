//! Every parser of bytes from outside, on real files with a few bytes changed: quick, and the same in each run. `cargo fuzz` looks further.

#![expect(clippy::disallowed_methods, reason = "tests write files of their own")]

#[path = "../.fuzz/parsers.rs"]
mod all;

use std::fs;
use std::path::Path;

use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::wait_until;

/// The number of changed files for each parser.
const ROUNDS: usize = 400;

/// Random numbers that are the same in each run.
struct SeededRng(u64);

impl SeededRng {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.0 >> 33).unwrap() % end.max(1)
    }

    /// Some bytes are changed, removed or repeated.
    fn changed(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut bytes = bytes.to_vec();
        for _ in 0..=self.below(6) {
            let at = self.below(bytes.len());
            match self.below(5) {
                0 => bytes.truncate(at),
                1 => {
                    let part = bytes[at..].iter().copied().take(64).collect::<Vec<u8>>();
                    bytes.splice(at..at, part);
                }
                2 if at < bytes.len() => bytes[at] = [0, 0xff, 0x7f, 0x80][self.below(4)],
                _ if at < bytes.len() => bytes[at] ^= 1 << self.below(8),
                _ => {}
            }
        }
        bytes
    }
}

/// A host's answer about a service: keys and values between zero bytes.
const RESPONSE: &str = "show\0FragmentPath=/lib/systemd/system/etcd.service\nDropInPaths=/etc/x.conf\nUser=etcd\nActiveState=active\nMainPID=7\n\0\
    source\0unit\nyes\n/lib/systemd/system/etcd.service\n\n[Service]\nEnvironmentFile=-/etc/default/etcd\nExecStart=/usr/bin/etcd --name $N\n\0\
    source\0env-file\nyes\n/etc/default/etcd\n\nN='a b'\nETCD_DATA_DIR=/var/lib/etcd\n\0\
    versions\0/usr/bin/etcd etcd Version: 3.5.16\n\0disk\0/dev/vda 100 50 50 50% /\n\0\
    copy\x002026-11-20-1304-k3f9 no 100 1700000000 -\n/var/lib/etcd.etcdops-2026-11-20-1304-k3f9.old\n\0\
    log\x002026-01-01T00:00:00+00:00 h etcd[1]: {\"level\":\"info\",\"msg\":\"x\"}\n\0now\x001700000000\0";

/// The ConfigMap `conf` with `a: b`, as kube-apiserver stores it.
const CONFIG_MAP: &[u8] =
    b"k8s\0\x0a\x0f\x0a\x02v1\x12\x09ConfigMap\x12\x10\x0a\x06\x0a\x04conf\x12\x06\x0a\x01a\x12\x01b";

const UNIT: &str = "[Service]\nEnvironment=\"ETCD_NAME=a b\" X=1\nEnvironmentFile=-/etc/default/etcd\nExecStart=/usr/bin/etcd \\\n  --name $ETCD_NAME\n";
const ENVIRONMENT: &str = "ETCD_NAME='a b'\n# x\nETCD_DATA_DIR=\"/var/lib/etcd\"\\\n\n";

/// A snapshot and the beginning of a log, made by etcd.
fn made_by_etcd() -> [Vec<u8>; 2] {
    let mut etcds = Etcds::start(DEFAULT_VERSION, 1, false, &[]);
    wait_until("etcd serves", || etcds.etcdctl(0, &["put", "first", "1"]).status.success());
    let saved = etcds.path("s.db");
    etcds.control(0, &["snapshot", "save", &saved.to_string_lossy()]);
    etcds.kill(0);
    let log = "data/member/wal/0000000000000000-0000000000000000.wal";
    let mut log = fs::read(etcds.nodes[0].dir.join(log)).unwrap();
    log.truncate(16 << 10);
    [fs::read(saved).unwrap(), log]
}

/// The first file of each parser stays in `target/tmp/fuzz`, for the fuzzer to begin with.
#[test]
fn mutated_input_causes_no_panic() {
    let top = Path::new(env!("CARGO_MANIFEST_DIR"));
    let read = |path: &str| fs::read(top.join(path)).unwrap();
    let [snapshot, log] = made_by_etcd();
    let seeds = [
        ("snapshot", snapshot),
        ("wal", log),
        ("unit", UNIT.into()),
        ("environment", ENVIRONMENT.into()),
        ("inventory", read("tests/released/etcdops.yaml")),
        ("runbook", read("runbooks/restart.yaml")),
        ("journal", read("tests/released/journal.jsonl")),
        ("answer", RESPONSE.into()),
        ("kubernetes", CONFIG_MAP.into()),
    ];
    let mut rng = SeededRng(7);
    for ((name, parse), (seed_of, seed)) in all::ALL.iter().zip(&seeds) {
        assert_eq!(name, seed_of);
        println!("{name}");
        let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("fuzz").join(name);
        fs::create_dir_all(&dir).unwrap();
        fs::write(dir.join("first"), seed).unwrap();
        parse(seed);
        for _ in 0..ROUNDS {
            parse(&rng.changed(seed));
        }
    }
}
