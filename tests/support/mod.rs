//! Helpers that the tests of all topics share.

pub mod aged_store;
pub mod certificates;
pub mod cli;
pub mod dns;
pub mod etcd;
pub mod fakes;
pub mod follower;
pub mod hints;
pub mod hostile;
pub mod keys;
pub mod kubernetes;
pub mod lab;
pub mod launcher;
pub mod membership;
pub mod past;
pub mod patroni;
pub mod proxy;
pub mod repair;
pub mod retired;
pub mod rng;
pub mod runs;
pub mod s3;
pub mod schema;
pub mod sequence;
pub mod slowness;
pub mod small_disk;
pub mod terminal;
pub mod writer;

use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Whether the exhaustive variants run too (`make soak`).
pub fn soak() -> bool {
    std::env::var_os("ETCDOPS_SOAK").is_some()
}

/// The directory in which `tests/setup` installs everything that is not a package.
pub fn cache() -> PathBuf {
    std::env::var_os("ETCDOPS_CACHE").map_or_else(|| PathBuf::from("/var/cache/etcdops"), PathBuf::from)
}

/// Longer than any wait needs, even on a busy machine.
const WAIT_TIMEOUT: Duration = Duration::from_mins(5);

/// Polls until the condition holds, and panics on timeout. Slow checks are polled less often, to leave CPU time for
/// other tests.
pub fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let started = Instant::now();
    loop {
        let check_started = Instant::now();
        if condition() {
            return;
        }

        assert!(started.elapsed() < WAIT_TIMEOUT, "timed out waiting until {what} ({} s)", WAIT_TIMEOUT.as_secs());
        let pause = check_started.elapsed() * 2;
        std::thread::sleep(pause.clamp(Duration::from_millis(5), Duration::from_millis(500)));
    }
}

/// The parameter `sequence` of `recover-full` with these fields, and with the defaults for the others.
pub fn complete_sequence(fields: serde_json::Value) -> serde_json::Value {
    use etcdops::procedures::recovery::steps::recovery_full::FullSequence;
    serde_json::json!(serde_json::from_value::<FullSequence>(fields).unwrap())
}
