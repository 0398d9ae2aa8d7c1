//! Files on a host besides etcd's: the marker, the journal, the freeze, and leftovers.

use super::*;
use crate::host::service::DiskState;
use crate::op;

#[tokio::test]
async fn exactly_one_of_two_operators_gets_the_marker() {
    let world = World::new();
    let ours = marker("2026-11-20-1304-aaaa");
    let theirs = marker("2026-11-20-1304-bbbb");
    let (one, two) = tokio::join!(world.ask(write_marker(&ours, true)), world.ask(write_marker(&theirs, true)));
    assert!(one.is_ok() != two.is_ok(), "{one:?} {two:?}");
    let (winner, loser) = if one.is_ok() { (&ours, &theirs) } else { (&theirs, &ours) };
    let refused = if one.is_ok() { two } else { one }.unwrap_err();
    assert!(refused.fault == Fault::Refused && refused.message.contains(winner.run.as_str()), "{refused}");
    let clear = |run: &Marker| op::ClearMarker { run: run.run.clone(), attempt: None };
    assert_eq!(world.ask(clear(loser).into()).await.unwrap(), HostResponse::Done);
    let observed = world.ask(op::ReadMarker.into()).await.unwrap();
    assert_eq!(observed, HostResponse::Marker(Some(winner.clone())), "only its own run clears it");
    assert_eq!(world.ask(write_marker(winner, true)).await.unwrap(), HostResponse::Done);
    assert_eq!(world.ask(clear(winner).into()).await.unwrap(), HostResponse::Done);
    assert_eq!(world.ask(clear(winner).into()).await.unwrap(), HostResponse::Done);
    assert_eq!(world.ask(op::ReadMarker.into()).await.unwrap(), HostResponse::Marker(None));
}

#[tokio::test]
async fn the_hosts_message_about_a_dir_without_write_access_is_shown() {
    let world = World::new();
    std::fs::create_dir(world.path("state")).unwrap();
    std::os::unix::fs::symlink("/nowhere/lock", world.path("state/.lock")).unwrap();
    let write = write_marker(&marker("2026-11-20-1304-aaaa"), true);
    let error = world.ask(write).await.unwrap_err();
    assert!(error.message.contains(".lock") && error.message.contains("No such file"), "{error}");
}

#[tokio::test]
async fn a_process_whose_run_was_taken_over_changes_neither_marker_nor_journal() {
    let world = World::new();
    let first = marker("2026-11-20-1304-aaaa");
    // The start time begins with the digits of the other one.
    let second = Marker { pid_started: first.pid_started * 10 + 1, ..first.clone() };
    let append = |by: &Marker, from_seq: u64| op::AppendJournal {
        run: by.run.clone(),
        attempt: Some(by.attempt()),
        requires_marker: from_seq < 3,
        from_seq,
        text: format!("{{\"seq\":{from_seq}}}\n"),
        summary: crate::cluster::runs::summary::tests::sample(1, "restart").into(),
    };
    world.ask(write_marker(&first, true)).await.unwrap();
    world.ask(append(&first, 1).into()).await.unwrap();
    let refused = world.ask(write_marker(&second, false)).await.unwrap_err();
    assert!(refused.fault == Fault::Refused, "a run that begins takes over nothing: {refused}");
    world.ask(write_marker(&second, true)).await.expect("the same run: that is how it is adopted");
    world.ask(append(&second, 2).into()).await.unwrap();

    let refused = world.ask(append(&first, 2).into()).await.unwrap_err();
    assert_eq!(refused.fault, Fault::Refused);
    assert!(refused.message.contains(&second.who), "{refused}");
    let clear = |by: &Marker| op::ClearMarker { run: by.run.clone(), attempt: Some(by.attempt()) };
    world.ask(clear(&first).into()).await.unwrap();
    assert_eq!(world.ask(op::ReadMarker.into()).await.unwrap(), HostResponse::Marker(Some(second.clone())));
    world.ask(clear(&second).into()).await.unwrap();
    assert_eq!(world.ask(op::ReadMarker.into()).await.unwrap(), HostResponse::Marker(None));
    let refused = world.ask(append(&second, 2).into()).await.unwrap_err();
    assert_eq!(refused.fault, Fault::Refused, "no change without the marker");
    world.ask(append(&second, 3).into()).await.expect("the end is recorded when the marker is gone");
}

#[tokio::test]
async fn the_copy_of_the_journal_has_each_record_once() {
    let world = World::new();
    let run = tag("x").run;
    let append = |from_seq: u64, text: &str| op::AppendJournal {
        run: run.clone(),
        attempt: None,
        requires_marker: false,
        from_seq,
        text: text.to_owned(),
        summary: crate::cluster::runs::summary::tests::sample(1, "restart").into(),
    };
    world.ask(append(1, "{\"seq\":1}\n{\"seq\":2}\n").into()).await.unwrap();
    world.ask(append(2, "{\"seq\":2}\n{\"seq\":3}\n").into()).await.unwrap();
    world.ask(append(4, "{\"seq\":4}").into()).await.unwrap();
    assert_eq!(world.ask(append(9, "x").into()).await.unwrap_err().fault, Fault::Refused);
    let path = world.path("state/2026-11-20-1304-k3f9/journal");
    let mode = std::os::unix::fs::PermissionsExt::mode(&std::fs::metadata(&path).unwrap().permissions());
    assert_eq!(mode & 0o777, 0o600);
    let expected = "{\"seq\":1}\n{\"seq\":2}\n{\"seq\":3}\n{\"seq\":4}\n".to_owned();
    assert_eq!(world.ask(op::ReadJournal { run }.into()).await.unwrap(), HostResponse::Journal(Some(expected)));
}

#[tokio::test]
async fn freeze_disk_clock_and_leftovers_are_reported() {
    let world = World::new();
    // The commands in this inventory do not quote the directory's name, so they fail and report it.
    assert!(world.change(op::Freeze { warn_after: None }.into(), "f").await.is_err());
    assert_eq!(world.ask(op::FreezeCheck.into()).await.unwrap(), HostResponse::Frozen(false));
    let HostResponse::Disk(DiskState { free, total, device }) =
        world.ask(op::Disk { path: world.path("no/such") }.into()).await.unwrap()
    else {
        panic!("no disk");
    };
    assert!(0 < free && free <= total && device.is_some());
    let HostResponse::Clock(clock) = world.ask(op::Clock.into()).await.unwrap() else { panic!("no clock") };
    assert!(clock.round_trip_ms > 0.0 && clock.offset_ms.abs() < 1000.0, "{clock:?}");
    let left = world.ask(op::Leftovers { any_freeze: true }.into()).await.unwrap();
    let HostResponse::Leftovers(left) = left else { panic!("no leftovers") };
    assert_eq!((left.fenced, left.frozen, left.marker), (false, Some(false), None));
}

#[tokio::test]
async fn a_key_that_is_not_a_file_name_is_refused() {
    let world = World::new();
    for key in ["", "../x", "a/b", ".a", "a b", "a\nb"] {
        let error = world.change(run("true"), key).await.unwrap_err();
        assert_eq!((error.fault, error.maybe_done), (Fault::Unsupported, false), "{key}");
    }
}

#[tokio::test]
async fn the_last_summary_of_each_run_is_read_back_and_one_of_another_format_is_counted() {
    use crate::cluster::runs::summary::RunSummary;
    use crate::cluster::runs::summary::tests::sample;

    let world = World::new();
    let last = RunSummary { title: "100% \\n \"done\"\nend leftovers 0".to_owned(), ..sample(1, "restart") };
    let newer = RunSummary { schema: "etcdops/run-summary/v99".to_owned(), ..sample(2, "stop") };
    for (from_seq, summary) in [(1, sample(1, "restart")), (2, last.clone()), (1, newer)] {
        let (run, text) = (summary.run.clone(), format!("{{\"seq\":{from_seq}}}\n"));
        let append =
            op::AppendJournal { run, attempt: None, requires_marker: false, from_seq, text, summary: summary.into() };
        world.ask(append.into()).await.unwrap();
    }
    let left = world.ask(op::Leftovers { any_freeze: false }.into()).await.unwrap();
    let HostResponse::Leftovers(left) = left else { panic!("no leftovers") };
    assert_eq!((left.runs, left.unreadable_runs), (vec![last], 1));
}

#[tokio::test]
async fn a_delayed_copy_of_the_journal_keeps_later_records() {
    let world = World::new();
    let marker = marker("2026-11-20-1304-aaaa");
    world.ask(write_marker(&marker, false)).await.unwrap();
    for (text, expected) in [("a\nb\n", "a\nb\n"), ("a\n", "a\nb\n"), ("c\n", "c\n")] {
        let append = op::AppendJournal {
            run: marker.run.clone(),
            attempt: Some(marker.attempt()),
            requires_marker: true,
            from_seq: 1,
            text: text.to_owned(),
            summary: crate::cluster::runs::summary::tests::sample(1, "restart").into(),
        };
        world.ask(append.into()).await.unwrap();
        let journal = world.ask(op::ReadJournal { run: marker.run.clone() }.into()).await.unwrap();
        assert_eq!(journal, HostResponse::Journal(Some(expected.to_owned())));
    }
}
