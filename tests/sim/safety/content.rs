//! The comparison of final states must detect differences in the data that clients see.

use std::time::Duration;

use crate::world::{RunStatus, World};
use etcdops::cluster::version::Version;
use serde_json::json;

use super::harness::{Interruption, MemoryJournal, auto_confirm, is_done, run_or_resume};
use super::members::plan;

#[test]
fn two_recoveries_have_the_same_final_state_only_if_they_restore_the_same_data() {
    let (world, cluster) = World::of(Version::new(3, 6, 16), 3).writer().build();
    world.allow_quorum_loss();
    world.take_backup("2026-11-19-1200-aaaa-take");
    world.advance(Duration::from_secs(10));
    world.take_backup("2026-11-20-1200-bbbb-take");
    world.track_existing_writes();

    let final_state = |parameters| {
        let world = world.fork();
        let plan = plan(&world, &cluster, "recover-from-backup", parameters).unwrap();
        let result = run_or_resume(&world, &auto_confirm(&plan), &MemoryJournal::default(), Interruption::None);
        assert!(is_done(result.as_ref()), "{result:?}");
        world.advance(Duration::from_secs(60));
        assert_eq!(world.check_final_state(RunStatus::Done, &[]), Vec::<String>::new());
        world.state_summary()
    };

    let newest = final_state(json!({}));
    assert_eq!(newest, final_state(json!({ "backup": "2026-11-20-1200-bbbb-take" })));
    assert_ne!(newest, final_state(json!({ "backup": "2026-11-19-1200-aaaa-take" })));
    assert_ne!(newest, final_state(json!({ "options": {"raise": false} })));
}
