//! Shared parts of the tests.

pub mod certificates;
pub mod cli;
pub mod dice;
pub mod dns;
pub mod etcd;
pub mod fakes;
pub mod hints;
pub mod hostile;
pub mod keys;
pub mod kubernetes;
pub mod lab;
pub mod membership;
pub mod past;
pub mod patroni;
pub mod proxy;
pub mod runs;
pub mod s3;
pub mod schema;
pub mod sequence;
pub mod slowness;
pub mod terminal;
pub mod writer;

use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Whether what takes long is tried too (`make soak`).
pub fn soak() -> bool {
    std::env::var_os("ETCDOPS_SOAK").is_some()
}

/// Where `tests/setup` installs what is not a package.
pub fn cache() -> PathBuf {
    std::env::var_os("ETCDOPS_CACHE").map_or_else(|| PathBuf::from("/var/cache/etcdops"), PathBuf::from)
}

/// Longer than anything here takes, on a machine that has other work to do, too.
const LIMIT: Duration = Duration::from_mins(5);

/// Polls until the condition holds, and panics on timeout. Slow checks are polled less often, to leave CPU time for
/// other tests.
pub fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let begun = Instant::now();
    loop {
        let asked = Instant::now();
        if condition() {
            return;
        }
        assert!(begun.elapsed() < LIMIT, "{what}: not within {} s", LIMIT.as_secs());
        let pause = asked.elapsed() * 2;
        std::thread::sleep(pause.clamp(Duration::from_millis(5), Duration::from_millis(500)));
    }
}
