use super::*;
use crate::cluster::host::Host;
use crate::observe::sample::member;

fn cluster() -> ClusterConfig {
    let mut cluster = crate::cluster::inventory::ClusterEntry::empty("c").config;
    cluster.hosts = ["etcd-1", "etcd-2", "etcd-3"].map(Host::named).to_vec();
    cluster
}

/// Cluster `id` with these members. A linearizable read returned `revision`.
fn observed(id: u64, members: &[u64], revision: u64) -> Observed {
    let row = |number: &u64| MemberState {
        member: Some(member(*number)),
        host: Some(format!("etcd-{number}")),
        standing: Standing::Healthy,
        revision: Some(revision),
        ..MemberState::unreachable("")
    };
    Observed {
        cluster_id: Some(Id(id)),
        quorum_verified: true,
        read_revision: Some(revision),
        member_list_known: true,
        members: members.iter().map(row).collect(),
        ..Observed::default()
    }
}

/// The record after another check, one hour after the previous one.
fn after(before: Option<&LastKnown>, observed: &Observed, keys: u64, is_explained: bool) -> LastKnown {
    let cluster = cluster();
    let start = "2026-11-20T12:00:00Z".parse().unwrap();
    let last = before.map_or(start, |before| before.at.parse::<jiff::Timestamp>().unwrap());
    let current =
        CurrentState { cluster: &cluster, observed, keys: Some(keys), now: last + jiff::SignedDuration::from_hours(1) };
    LastKnown::after(before, &current, &|_, _, _| is_explained).unwrap()
}

fn lost(record: &LastKnown) -> Vec<&Lost> {
    record.findings.iter().map(|finding| &finding.lost).collect()
}

#[test]
fn data_that_is_gone_stays_missed_until_a_run_explains_it() {
    let whole = after(None, &observed(7, &[1, 2, 3], 101), 100, false);
    let mut wiped = observed(7, &[1, 2, 3], 1);
    wiped.members[0].standing = Standing::Unreachable;
    let missed = after(Some(&whole), &wiped, 0, false);
    assert_eq!(lost(&missed), [&Lost::Revision { to: 1 }]);
    assert_eq!(missed.findings[0].away, ["etcd-1"]);
    // etcd runs but cannot join, because the other members' log is shorter.
    let mut mute = wiped.clone();
    mute.members[0].standing = Standing::Unhealthy;
    mute.members[0].revision = None;
    assert_eq!(after(Some(&whole), &mute, 0, false).findings[0].away, ["etcd-1"]);
    assert_eq!((missed.revision, missed.keys), (Some(101), Some(100)), "the old state is kept");
    // More is written than there was before, and the third member is back.
    let later = after(Some(&missed), &observed(7, &[1, 2, 3], 221), 200, false);
    assert_eq!(lost(&later), [&Lost::Revision { to: 1 }]);
    assert_eq!(later.findings[0].away, ["etcd-1"]);
    let explained = after(Some(&later), &observed(7, &[1, 2, 3], 50), 49, true);
    assert_eq!((lost(&explained), explained.revision), (vec![], Some(50)));
}

#[test]
fn equal_counters_do_not_close_a_loss() {
    let whole = after(None, &observed(7, &[1, 2, 3], 101), 100, false);
    let missed = after(Some(&whole), &observed(7, &[1, 2, 3], 1), 0, false);
    assert_eq!(lost(&after(Some(&missed), &observed(7, &[1, 2, 3], 101), 100, false)), [&Lost::Revision { to: 1 }]);
    let same_revision = after(Some(&missed), &observed(7, &[1, 2, 3], 101), 40, false);
    assert_eq!(lost(&same_revision), [&Lost::Revision { to: 1 }]);
}

/// A member whose disk was not mounted bootstraps the cluster again. Until its peers respond, it reports the member
/// list from its configuration.
#[test]
fn a_member_that_lost_its_data_does_not_erase_what_is_known() {
    let whole = after(None, &observed(7, &[1, 2, 3], 101), 100, false);
    let mut blank = observed(7, &[1, 2, 3], 1);
    (blank.cluster_id, blank.read_revision, blank.quorum_verified) = (None, None, false);
    for state in &mut blank.members {
        state.revision = None;
    }
    let next = after(Some(&whole), &blank, 0, false);
    assert_eq!((next.cluster_id, next.revision, next.keys), (Some(Id(7)), Some(101), Some(100)));
    assert_eq!(lost(&after(Some(&next), &observed(7, &[1, 2, 3], 1), 0, false)), [&Lost::Revision { to: 1 }]);
}

#[test]
fn a_lagging_member_is_not_a_loss() {
    let whole = after(None, &observed(7, &[1, 2, 3], 101), 100, false);
    let mut lagging = observed(7, &[1, 2, 3], 90);
    lagging.read_revision = None;
    let next = after(Some(&whole), &lagging, 100, false);
    assert_eq!((lost(&next), next.revision), (vec![], Some(101)));
}

#[test]
fn fewer_members_are_missed_until_they_are_back_also_under_new_ids() {
    let whole = after(None, &observed(7, &[1, 2, 3], 101), 100, false);
    let alone = after(Some(&whole), &observed(7, &[1], 103), 100, false);
    let names = vec!["etcd-2".to_owned(), "etcd-3".to_owned()];
    assert_eq!(lost(&alone), [&Lost::Members { names }]);
    let mut again = observed(7, &[1, 2, 3], 110);
    for state in &mut again.members[1..] {
        state.member.as_mut().unwrap().id.0 += 10;
    }
    assert_eq!(after(Some(&alone), &again, 100, false).findings, []);
    // Moving a member to another host is not a loss.
    assert_eq!(after(Some(&whole), &observed(7, &[1, 2, 4], 110), 100, false).findings, []);
}

#[test]
fn cluster_loss_clears_when_old_cluster_returns() {
    let whole = after(None, &observed(7, &[1, 2, 3], 101), 100, false);
    let other = after(Some(&whole), &observed(8, &[4], 2), 0, false);
    assert_eq!(lost(&other), [&Lost::Cluster { now: Id(8) }]);
    assert_eq!(other.cluster_id, Some(Id(7)));
    assert_eq!(after(Some(&other), &observed(7, &[1, 2, 3], 105), 100, false).findings, []);
}

#[test]
fn all_keys_gone_is_a_loss_and_a_few_are_not() {
    let of = |before: u64, now: u64| {
        let whole = after(None, &observed(7, &[1, 2, 3], 101), before, false);
        after(Some(&whole), &observed(7, &[1, 2, 3], 102), now, false).findings.len()
    };
    assert_eq!([of(100, 0), of(100, 50), of(3, 0)], [1, 0, 0]);
}

#[test]
fn a_record_of_the_first_version_is_read() {
    let text = r#"{"schema":"etcdops/record/v1","cluster":"c","cluster_id":"7","at":"2026-11-20T12:00:00Z","revision":101,
        "members":[{"id":"1","name":"etcd-1","peer_urls":["http://etcd-1:2380"],"client_urls":[],"learner":false}],"hosts":["etcd-1"]}"#;
    let dir = tempfile::tempdir().unwrap();
    crate::base::files::write_private(&dir.path().join("c.json"), text.as_bytes()).unwrap();
    let record = LastKnown::read(dir.path(), "c").unwrap();
    assert_eq!((record.revision, record.keys, record.findings.len()), (Some(101), None, 0));
    let missed = after(Some(&record), &observed(7, &[1], 5), 0, false);
    assert_eq!(lost(&missed), [&Lost::Revision { to: 5 }]);
    missed.write(dir.path()).unwrap();
    assert_eq!(LastKnown::read(dir.path(), "c"), Some(missed));
}

#[test]
fn a_prefix_that_was_deleted_with_nearly_all_keys_is_missed() {
    let whole = after(None, &observed(7, &[1, 2, 3], 2000), 1000, false);
    let few = after(Some(&whole), &observed(7, &[1, 2, 3], 2001), 100, false);
    assert_eq!(lost(&few), [&Lost::Keys]);
    assert_eq!(few.keys, Some(1000), "what was there is remembered");
    let back = after(Some(&few), &observed(7, &[1, 2, 3], 3001), 900, false);
    assert_eq!(lost(&back), [&Lost::Keys], "they may be other keys");
    let half = after(Some(&whole), &observed(7, &[1, 2, 3], 2500), 500, false);
    assert_eq!(lost(&half), Vec::<&Lost>::new());
    // A handful of locks may all be released.
    let locks = after(None, &observed(7, &[1, 2, 3], 20), 12, false);
    assert_eq!(lost(&after(Some(&locks), &observed(7, &[1, 2, 3], 31), 1, false)), Vec::<&Lost>::new());
}

#[test]
fn concurrently_recorded_revision_is_not_a_loss() {
    let newer = after(None, &observed(7, &[1, 2, 3], 105), 100, false);
    let slow = Observed { recorded_revision: Some(100), ..observed(7, &[1, 2, 3], 101) };
    let next = after(Some(&newer), &slow, 100, false);
    assert_eq!((lost(&next), next.revision), (vec![], Some(105)));
}

#[test]
fn a_member_that_returns_after_an_accepted_loss_is_doubted() {
    let cluster = cluster();
    let current =
        |observed| CurrentState { cluster: &cluster, observed, keys: Some(0), now: jiff::Timestamp::UNIX_EPOCH };
    let whole = after(None, &observed(7, &[1, 2, 3], 101), 100, false);
    let (mut wiped, back) = (observed(7, &[1, 2, 3], 1), observed(7, &[1, 2, 3], 101));
    (wiped.members[0].standing, wiped.members[0].revision) = (Standing::Unreachable, None);
    assert!(whole.doubt(&current(&wiped)).loss.is_some(), "before any command has recorded the loss");
    let accepted = LastKnown::accepted(Some(&after(Some(&whole), &wiped, 0, false)), &current(&wiped));
    assert!(accepted.findings.is_empty() && !accepted.doubt(&current(&wiped)).exists());
    assert_eq!(accepted.doubt(&current(&back)).loss.unwrap().away, ["etcd-1"]);
}

#[test]
fn the_ids_from_before_each_restore_are_kept() {
    let first = after(None, &observed(7, &[1], 101), 100, false);
    let second = after(Some(&first), &observed(8, &[2], 90), 90, true);
    let third = after(Some(&second), &observed(9, &[3], 90), 90, true);
    assert_eq!((third.earlier.clusters, third.earlier.members), (vec![Id(7), Id(8)], vec![Id(1), Id(2)]));
}

#[test]
fn a_recorded_proxy_is_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let whole = after(None, &observed(7, &[1, 2, 3], 101), 100, false);
    after(Some(&whole), &observed(0, &[0], 0), 100, false).write(dir.path()).unwrap();
    assert_eq!(LastKnown::read(dir.path(), "c"), Some(whole));
    after(None, &observed(0, &[0], 0), 100, false).write(dir.path()).unwrap();
    assert_eq!(LastKnown::read(dir.path(), "c"), None);
}
