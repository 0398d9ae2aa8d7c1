use super::super::request::{AlarmRequest, Compare, RequestHeader};
use super::*;

fn put(key: &str, value: &str) -> Put {
    Put { key: key.into(), value: value.into(), ..Put::default() }
}

/// As Kubernetes writes: only if the key is still as it was read.
fn guarded_put(key: &str, read: i64, value: &str) -> RaftRequest {
    let compare = Compare { target: 2, key: key.into(), modified: read, ..Compare::default() };
    let step = TxnStep { put: Some(put(key, value)), ..TxnStep::default() };
    RaftRequest {
        txn: Some(Txn { compare: vec![compare], success: vec![step], failure: Vec::new() }),
        ..RaftRequest::default()
    }
}

fn replay_requests<'k>(
    has_full_history: bool,
    applied: u64,
    known: KeyLookup<'k>,
    requests: &[RaftRequest],
) -> Replay<'k> {
    replay_on_base(has_full_history, Base { applied, revision: None, known }, requests)
}

fn replay_on_base<'k>(has_full_history: bool, base: Base<'k>, requests: &[RaftRequest]) -> Replay<'k> {
    let mut replay = Replay::new(has_full_history, base);
    for (index, request) in (1..).zip(requests) {
        replay.apply(index, &request.encode_to_vec());
    }
    replay
}

fn value(replay: &Replay<'_>, key: &str) -> Option<String> {
    let state = replay.keys.get(key.as_bytes())?;
    state.exists?.then(|| String::from_utf8(state.value.clone()?).ok()).flatten()
}

#[test]
fn a_complete_log_determines_every_result() {
    let requests = [
        guarded_put("a", 0, "1"), // revision 2
        guarded_put("a", 0, "refused"),
        guarded_put("a", 2, "2"), // 3
        guarded_put("a", 2, "refused"),
        RaftRequest {
            put: Some(put("b", "1")), // 4
            ..RaftRequest::default()
        },
        RaftRequest { delete: Some(Delete { key: "b".into(), end: Vec::new() }), ..RaftRequest::default() },
        guarded_put("b", 4, "refused"),
        guarded_put("b", 0, "2"), // 6
    ];
    let replay = replay_requests(true, 0, &|_| None, &requests);
    assert_eq!((value(&replay, "a"), value(&replay, "b")), (Some("2".into()), Some("2".into())));
    assert_eq!(replay.revision, Some(6));
    assert_eq!(replay.keys[&b"a"[..]].version, Some(2));
}

#[test]
fn an_incomplete_log_marks_what_is_not_certain() {
    let requests = [
        // Its earlier existence is unknown.
        guarded_put("created", 0, "1"),
        // The client has read it at 90 and at 95.
        guarded_put("changed", 90, "1"),
        guarded_put("changed", 95, "2"),
        guarded_put("changed", 90, "refused"),
    ];
    let replay = replay_requests(false, 0, &|_| None, &requests);
    assert_eq!(value(&replay, "changed"), Some("2".into()));
    assert_eq!(
        replay.keys[&b"changed"[..]].doubt,
        UncertainEffect::Condition,
        "the first request may have been refused"
    );
    assert_eq!(replay.keys[&b"created"[..]].exists, None);
}

/// The second put has the last revision, which no client names here.
#[test]
fn a_comparison_with_an_earlier_revision_is_not_taken_for_certain() {
    let write = |value| RaftRequest { put: Some(put("a", value)), ..RaftRequest::default() };
    let replay = replay_requests(false, 0, &|_| None, &[write("1"), write("2"), guarded_put("a", 6, "3")]);
    assert_eq!(replay.keys[&b"a"[..]].doubt, UncertainEffect::Condition);
    let replay = replay_requests(false, 0, &|_| None, &[guarded_put("a", 6, "1"), write("2")]);
    assert_eq!((value(&replay, "a"), replay.keys[&b"a"[..]].doubt), (Some("2".into()), UncertainEffect::None));
}

/// A restored cluster: its database was at revision 6 when the log began.
#[test]
fn the_log_continues_with_the_revision_of_the_database() {
    let stored = KeyState { exists: Some(true), modified: Some(5), version: Some(1), ..KeyState::default() };
    let known = |key: &[u8]| Some(if key == b"old" { stored.clone() } else { KeyState::absent() });
    let base = Base { applied: 0, revision: Some(6), known: &known };
    let requests = [
        guarded_put("new", 0, "1"), // 7
        guarded_put("new", 7, "2"), // 8
        guarded_put("new", 7, "refused"),
        guarded_put("old", 5, "1"), // 9
        RaftRequest { delete: Some(Delete { key: "a".into(), end: vec![0] }), ..RaftRequest::default() },
        guarded_put("old", 9, "refused"),
        guarded_put("old", 0, "2"),
    ];
    let replay = replay_on_base(false, base, &requests[..4]);
    assert_eq!((value(&replay, "new"), value(&replay, "old")), (Some("2".into()), Some("1".into())));
    assert_eq!((replay.revision, replay.keys[&b"new"[..]].modified), (Some(9), Some(8)));
    let replay = replay_on_base(false, base, &requests);
    assert_eq!((value(&replay, "new"), value(&replay, "old")), (None, Some("2".into())));
    // The range has a key that only the database knows.
    let replay = replay_on_base(false, base, &[requests[4].clone(), guarded_put("old", 0, "2")]);
    assert_eq!((value(&replay, "old"), replay.keys[&b"old"[..]].doubt), (Some("2".into()), UncertainEffect::None));
    assert!(replay_on_base(true, base, &requests[..1]).contradicted, "a whole log would come to another revision");
}

#[test]
fn writes_of_users_and_changes_of_users_are_marked() {
    let header = |user: &str| Some(RequestHeader { id: 0, user: user.into(), auth_revision: 1 });
    let write = |user| RaftRequest { header: header(user), put: Some(put("a", "1")), ..RaftRequest::default() };
    let login = RaftRequest { login: Some(Vec::new()), ..RaftRequest::default() };
    let doubt =
        |user| Some(replay_requests(true, 0, &|_| None, &[login.clone(), write(user)]).keys.get(&b"a"[..])?.doubt);
    assert_eq!(["", "root", "reader"].map(doubt), [None, Some(UncertainEffect::None), Some(UncertainEffect::Refusal)]);
    // Field 1100, an empty message: a user is added. Field 1012: a log-in.
    assert!(changes_users(&[0xe2, 0x44, 0]) && !changes_users(&[0xa2, 0x3f, 0]));
}

/// The database has applied the first request; what it has of the key decides about the second.
#[test]
fn a_certain_state_of_the_database_decides() {
    let known = |_: &[u8]| Some(KeyState { exists: Some(true), modified: Some(7), ..KeyState::default() });
    let refused = replay_requests(false, 1, &known, &[guarded_put("a", 5, "1"), guarded_put("a", 6, "2")]);
    assert_eq!(value(&refused, "a"), Some("1".into()));
    let done = replay_requests(false, 1, &known, &[guarded_put("a", 5, "1"), guarded_put("a", 7, "2")]);
    assert_eq!(value(&done, "a"), Some("2".into()));
}

#[test]
fn a_full_database_refuses_writes_until_the_alarm_is_disarmed() {
    let alarm =
        |action| RaftRequest { alarm: Some(AlarmRequest { action, member: 1, kind: 1 }), ..RaftRequest::default() };
    let write = |value| RaftRequest { put: Some(put("a", value)), ..RaftRequest::default() };
    let replay = replay_requests(true, 0, &|_| None, &[write("1"), alarm(1), write("2"), alarm(2)]);
    assert_eq!(value(&replay, "a"), Some("1".into()));
}
