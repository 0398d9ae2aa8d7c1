//! Which backup `recover` restores if none is named.

use std::fs;

use etcdops::base::files::replace;
use serde_json::Value;

use super::Play;

impl Play {
    fn put_keys(&self, numbers: std::ops::RangeInclusive<u32>) {
        for number in numbers {
            self.control(&["put", &format!("key-{number}"), "value"]);
        }
    }

    fn count_keys(&self) -> usize {
        self.control(&["get", "--prefix", "--keys-only", "key-"]).split_whitespace().count()
    }
}

#[test]
fn an_offline_backup_without_v2_data_is_restored_like_a_snapshot() {
    for version in ["3.3.25", "3.4.23"] {
        let play = Play::with_version(version);
        play.put_keys(1..=2);
        let _ = play.run(&["backup", "--yes"]).code(0);
        play.put_keys(3..=9);
        let _ = play.run(&["backup", "--offline", "etcd-1", "--yes"]).code(0);
        play.put_keys(10..=10);

        let _ = play.run(&["recover", "--from-backup", "--bump-revision", "--yes"]).code(0);
        assert_eq!(play.count_keys(), 9, "{version}");
    }
}

#[test]
fn a_backup_that_is_dated_in_the_future_is_followed_by_the_next_one() {
    let play = Play::up();
    play.put_keys(1..=2);
    let _ = play.run(&["backup", "--yes"]).code(0);

    // To the next backup, this looks the same as its own clock being slow.
    let first = &play.json(&["backups", "list"])["backups"][0];
    let store = play.0.dir("state").join("etcdops/backups/playground");
    let path = store.join(first["name"].as_str().unwrap()).join("manifest.json");
    let mut manifest: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    let taken: jiff::Timestamp = manifest["taken"].as_str().unwrap().parse().unwrap();
    manifest["taken"] = (taken + jiff::SignedDuration::from_mins(9)).to_string().into();
    replace(&path, manifest.to_string().as_bytes()).unwrap();

    play.put_keys(3..=9);
    let _ = play.run(&["backup", "--yes"]).code(0);
    assert_eq!(play.json(&["backups", "show"])["keys"], 9);

    let _ = play.run(&["recover", "--from-backup", "--yes"]).code(0);
    assert_eq!(play.count_keys(), 9);
}
