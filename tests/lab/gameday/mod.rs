//! Seeded tests on real hosts. `make gameday` sets `SEEDS`.

pub mod catalog;
pub mod faults;
mod sequences;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::time::Instant;

use crate::support::sequence::seeds;

fn for_each_seed(test: impl Fn(u64) + Sync) {
    let (open, failed) = (Mutex::new(seeds("1-3").into_iter()), Mutex::new(Vec::new()));
    let next = || open.lock().unwrap().next();
    let work = || {
        while let Some(seed) = next() {
            let began = Instant::now();
            let passed = catch_unwind(AssertUnwindSafe(|| test(seed))).is_ok();
            let verdict = if passed { "passed" } else { "FAILED" };
            println!("seed {seed} {verdict} in {} s", began.elapsed().as_secs());
            failed.lock().unwrap().extend((!passed).then_some(seed));
        }
    };
    // Three labs keep two cores busy.
    std::thread::scope(|scope| drop([(); 3].map(|()| scope.spawn(work))));
    assert_eq!(failed.into_inner().unwrap(), [0_u64; 0], "these seeds failed");
}
