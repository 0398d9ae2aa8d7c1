//! The binary that checks a data directory on its host. `build.rs` compiles it separately, without crates and without libraries that the host
//! would need. It is sent to the host for one query and then removed.

#![allow(dead_code, unreachable_pub, reason = "the modules serve etcdops as well")]

#[path = "../bolt/mod.rs"]
mod bolt;
#[path = "../crc.rs"]
mod crc;
#[path = "../damage.rs"]
mod damage;
#[path = "../judge.rs"]
mod judge;
#[path = "../key_sample.rs"]
mod key_sample;
#[path = "../key_value.rs"]
mod key_value;
#[path = "../leased.rs"]
mod leased;
#[path = "../proto.rs"]
mod proto;
#[path = "../source.rs"]
mod source;
#[path = "../summary.rs"]
mod summary;
#[path = "../wal/mod.rs"]
mod wal;

fn main() {
    if let Some(lookup) = judge::SampleLookup::from_argv(std::env::args().skip(1)) {
        return println!("{}", lookup.run());
    }

    match judge::DataDirCheck::from_argv(std::env::args().skip(1)) {
        Some(check) => println!("{}", check.run().to_json()),
        // This call only checks that the binary runs here.
        None => println!("ready"),
    }
}
