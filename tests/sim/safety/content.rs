//! The comparison of two ends that differ only in the data that clients find.

use std::time::Duration;

use crate::world::{Ending as End, World};
use etcdops::cluster::version::Version;
use serde_json::json;

use super::harness::{Fate, Record, agreed, is_done, live};
use super::members::plan;

#[test]
fn two_recoveries_are_one_end_if_they_bring_back_the_same() {
    let (world, cluster) = World::of(Version::new(3, 6, 16), 3).writer().build();
    world.allow_quorum_loss();
    world.take_backup("2026-11-19-1200-aaaa-take");
    world.pass(Duration::from_secs(10));
    world.take_backup("2026-11-20-1200-bbbb-take");
    world.tell_content();
    let end = |with| {
        let world = world.fork();
        let plan = plan(&world, &cluster, "recover-from-backup", with).unwrap();
        let ending = live(&world, &agreed(&plan), &Record::default(), Fate::Peace);
        assert!(is_done(ending.as_ref()), "{ending:?}");
        world.pass(Duration::from_secs(60));
        assert_eq!(world.check_end(End::Done, &[]), Vec::<String>::new());
        world.essence()
    };
    let newest = end(json!({}));
    assert_eq!(newest, end(json!({ "backup": "2026-11-20-1200-bbbb-take" })));
    assert_ne!(newest, end(json!({ "backup": "2026-11-19-1200-aaaa-take" })));
    assert_ne!(newest, end(json!({ "raise": true })));
}
