//! Transfers that fail after a long time.

use std::time::Duration;

use super::{VALUE, World};

/// Longer than the time after which a small request is no longer retried.
const DELAY: Duration = Duration::from_secs(22);

#[test]
fn an_upload_that_fails_late_is_retried() {
    let world = World::new("");
    let relay = world.use_relay("");
    relay.fail_next_transfer_after(DELAY);
    world.backup();

    let is_upload = |request: &&String| request.starts_with("put") && request.contains(".age ");
    assert_eq!(relay.requests().iter().filter(is_upload).count(), 2);
    world.lose_backup_store();
    let _ = world.cli.run(["backups", "fetch"]).code(0);
}

#[test]
fn a_download_that_breaks_off_late_is_resumed() {
    let world = World::new("");
    let relay = world.use_relay("");
    world.backup();
    world.lose_backup_store();

    relay.fail_next_transfer_after(DELAY);
    let _ = world.cli.run(["backups", "fetch"]).code(0);
    let _ = world.cli.run(["backups", "get", "secret"]).code(0).stdout(VALUE);
    let last = relay.requests().into_iter().rfind(|request| request.contains(".age ")).unwrap();
    assert!(last.contains("range: bytes=") && !last.contains("bytes=0-"), "{last}");
}
