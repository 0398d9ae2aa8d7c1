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
        standing: MemberHealth::Healthy,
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
fn next_record(before: Option<&LastKnown>, observed: &Observed, keys: u64, is_explained: bool) -> LastKnown {
    let cluster = cluster();
    let start = "2026-11-20T12:00:00Z".parse().unwrap();
    let last = before.map_or(start, |before| before.at.parse::<jiff::Timestamp>().unwrap());
    let current =
        CurrentState { cluster: &cluster, observed, keys: Some(keys), now: last + jiff::SignedDuration::from_hours(1) };
    LastKnown::updated(before, &current, &|_, _, _| is_explained).unwrap()
}

fn loss_kinds(record: &LastKnown) -> Vec<&LossKind> {
    record.findings.iter().map(|finding| &finding.lost).collect()
}

#[test]
fn data_loss_is_reported_until_a_run_explains_it() {
    let intact = next_record(None, &observed(7, &[1, 2, 3], 101), 100, false);
    let mut wiped = observed(7, &[1, 2, 3], 1);
    wiped.members[0].standing = MemberHealth::Unreachable;
    let after_loss = next_record(Some(&intact), &wiped, 0, false);
    assert_eq!(loss_kinds(&after_loss), [&LossKind::Revision { to: 1 }]);
    assert_eq!(after_loss.findings[0].away, ["etcd-1"]);
    // etcd runs but cannot join, because the other members' log is shorter.
    let mut mute = wiped.clone();
    mute.members[0].standing = MemberHealth::Unhealthy;
    mute.members[0].revision = None;
    assert_eq!(next_record(Some(&intact), &mute, 0, false).findings[0].away, ["etcd-1"]);
    assert_eq!((after_loss.revision, after_loss.keys), (Some(101), Some(100)), "the old state is kept");
    // More is written than there was before, and the third member is back.
    let later = next_record(Some(&after_loss), &observed(7, &[1, 2, 3], 221), 200, false);
    assert_eq!(loss_kinds(&later), [&LossKind::Revision { to: 1 }]);
    assert_eq!(later.findings[0].away, ["etcd-1"]);
    let explained = next_record(Some(&later), &observed(7, &[1, 2, 3], 50), 49, true);
    assert_eq!((loss_kinds(&explained), explained.revision), (vec![], Some(50)));
}

#[test]
fn equal_counters_do_not_close_a_loss() {
    let intact = next_record(None, &observed(7, &[1, 2, 3], 101), 100, false);
    let after_loss = next_record(Some(&intact), &observed(7, &[1, 2, 3], 1), 0, false);
    assert_eq!(
        loss_kinds(&next_record(Some(&after_loss), &observed(7, &[1, 2, 3], 101), 100, false)),
        [&LossKind::Revision { to: 1 }]
    );
    let same_revision = next_record(Some(&after_loss), &observed(7, &[1, 2, 3], 101), 40, false);
    assert_eq!(loss_kinds(&same_revision), [&LossKind::Revision { to: 1 }]);
}

/// A member whose disk was not mounted bootstraps the cluster again. Until its peers respond, it reports the member
/// list from its configuration.
#[test]
fn wiped_member_does_not_overwrite_the_record() {
    let intact = next_record(None, &observed(7, &[1, 2, 3], 101), 100, false);
    let mut blank = observed(7, &[1, 2, 3], 1);
    (blank.cluster_id, blank.read_revision, blank.quorum_verified) = (None, None, false);
    for state in &mut blank.members {
        state.revision = None;
    }
    let next = next_record(Some(&intact), &blank, 0, false);
    assert_eq!((next.cluster_id, next.revision, next.keys), (Some(Id(7)), Some(101), Some(100)));
    assert_eq!(
        loss_kinds(&next_record(Some(&next), &observed(7, &[1, 2, 3], 1), 0, false)),
        [&LossKind::Revision { to: 1 }]
    );
}

#[test]
fn a_lagging_member_is_not_a_loss() {
    let intact = next_record(None, &observed(7, &[1, 2, 3], 101), 100, false);
    let mut lagging = observed(7, &[1, 2, 3], 90);
    lagging.read_revision = None;
    let next = next_record(Some(&intact), &lagging, 100, false);
    assert_eq!((loss_kinds(&next), next.revision), (vec![], Some(101)));
}

#[test]
fn member_loss_clears_when_hosts_rejoin() {
    let intact = next_record(None, &observed(7, &[1, 2, 3], 101), 100, false);
    let alone = next_record(Some(&intact), &observed(7, &[1], 103), 100, false);
    let names = vec!["etcd-2".to_owned(), "etcd-3".to_owned()];
    assert_eq!(loss_kinds(&alone), [&LossKind::Members { names }]);
    let mut again = observed(7, &[1, 2, 3], 110);
    for state in &mut again.members[1..] {
        state.member.as_mut().unwrap().id.0 += 10;
    }
    assert_eq!(next_record(Some(&alone), &again, 100, false).findings, []);
    // Moving a member to another host is not a loss.
    assert_eq!(next_record(Some(&intact), &observed(7, &[1, 2, 4], 110), 100, false).findings, []);
}

#[test]
fn cluster_loss_clears_when_old_cluster_returns() {
    let intact = next_record(None, &observed(7, &[1, 2, 3], 101), 100, false);
    let other = next_record(Some(&intact), &observed(8, &[4], 2), 0, false);
    assert_eq!(loss_kinds(&other), [&LossKind::Cluster { now: Id(8) }]);
    assert_eq!(other.cluster_id, Some(Id(7)));
    assert_eq!(next_record(Some(&other), &observed(7, &[1, 2, 3], 105), 100, false).findings, []);
}

#[test]
fn only_mass_deletion_is_a_key_loss() {
    let of = |before: u64, now: u64| {
        let intact = next_record(None, &observed(7, &[1, 2, 3], 101), before, false);
        next_record(Some(&intact), &observed(7, &[1, 2, 3], 102), now, false).findings.len()
    };
    assert_eq!([of(100, 0), of(100, 50), of(3, 0)], [1, 0, 0]);
    assert_eq!([of(10, 0), of(50, 5), of(100, 10)], [1, 1, 1]);
    assert_eq!([of(9, 0), of(49, 1), of(100, 11)], [0, 0, 0]);
}

#[test]
fn a_record_of_the_first_version_is_read() {
    let text = r#"{"schema":"etcdops/record/v1","cluster":"c","cluster_id":"7","at":"2026-11-20T12:00:00Z","revision":101,
        "members":[{"id":"1","name":"etcd-1","peer_urls":["http://etcd-1:2380"],"client_urls":[],"learner":false}],"hosts":["etcd-1"]}"#;
    let dir = tempfile::tempdir().unwrap();
    crate::base::files::write_private(&dir.path().join("c.json"), text.as_bytes()).unwrap();
    let record = LastKnown::read(dir.path(), "c").unwrap();
    assert_eq!((record.revision, record.keys, record.findings.len()), (Some(101), None, 0));
    let after_loss = next_record(Some(&record), &observed(7, &[1], 5), 0, false);
    assert_eq!(loss_kinds(&after_loss), [&LossKind::Revision { to: 5 }]);
    after_loss.write(dir.path()).unwrap();
    assert_eq!(LastKnown::read(dir.path(), "c"), Some(after_loss));
}

#[test]
fn deleting_nearly_all_keys_is_a_loss() {
    let intact = next_record(None, &observed(7, &[1, 2, 3], 2000), 1000, false);
    let few = next_record(Some(&intact), &observed(7, &[1, 2, 3], 2001), 100, false);
    assert_eq!(loss_kinds(&few), [&LossKind::Keys]);
    assert_eq!(few.keys, Some(1000), "what was there is remembered");
    let back = next_record(Some(&few), &observed(7, &[1, 2, 3], 3001), 900, false);
    assert_eq!(loss_kinds(&back), [&LossKind::Keys], "they may be other keys");
    let half = next_record(Some(&intact), &observed(7, &[1, 2, 3], 2500), 500, false);
    assert_eq!(loss_kinds(&half), Vec::<&LossKind>::new());
    // A handful of locks may all be released.
    let locks = next_record(None, &observed(7, &[1, 2, 3], 20), 12, false);
    assert_eq!(loss_kinds(&next_record(Some(&locks), &observed(7, &[1, 2, 3], 31), 1, false)), Vec::<&LossKind>::new());
}

#[test]
fn concurrently_recorded_revision_is_not_a_loss() {
    let newer = next_record(None, &observed(7, &[1, 2, 3], 105), 100, false);
    let slow = Observed { recorded_revision: Some(100), ..observed(7, &[1, 2, 3], 101) };
    let next = next_record(Some(&newer), &slow, 100, false);
    assert_eq!((loss_kinds(&next), next.revision), (vec![], Some(105)));
}

#[test]
fn a_member_that_returns_after_an_accepted_loss_is_doubted() {
    let cluster = cluster();
    let current =
        |observed| CurrentState { cluster: &cluster, observed, keys: Some(0), now: jiff::Timestamp::UNIX_EPOCH };
    let intact = next_record(None, &observed(7, &[1, 2, 3], 101), 100, false);
    let (mut wiped, back) = (observed(7, &[1, 2, 3], 1), observed(7, &[1, 2, 3], 101));
    (wiped.members[0].standing, wiped.members[0].revision) = (MemberHealth::Unreachable, None);
    assert!(intact.doubt(&current(&wiped)).loss.is_some(), "before any command has recorded the loss");
    let accepted = LastKnown::accepted(Some(&next_record(Some(&intact), &wiped, 0, false)), &current(&wiped));
    assert!(accepted.findings.is_empty() && !accepted.doubt(&current(&wiped)).exists());
    assert_eq!(accepted.doubt(&current(&back)).loss.unwrap().away, ["etcd-1"]);
}

#[test]
fn the_ids_from_before_each_restore_are_kept() {
    let first = next_record(None, &observed(7, &[1], 101), 100, false);
    let second = next_record(Some(&first), &observed(8, &[2], 90), 90, true);
    let third = next_record(Some(&second), &observed(9, &[3], 90), 90, true);
    assert_eq!((third.earlier.clusters, third.earlier.members), (vec![Id(7), Id(8)], vec![Id(1), Id(2)]));
}

#[test]
fn a_recorded_proxy_is_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let intact = next_record(None, &observed(7, &[1, 2, 3], 101), 100, false);
    next_record(Some(&intact), &observed(0, &[0], 0), 100, false).write(dir.path()).unwrap();
    assert_eq!(LastKnown::read(dir.path(), "c"), Some(intact));
    next_record(None, &observed(0, &[0], 0), 100, false).write(dir.path()).unwrap();
    assert_eq!(LastKnown::read(dir.path(), "c"), None);
}
