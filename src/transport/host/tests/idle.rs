//! Shells that are used again.

use super::*;
use crate::op;
use crate::transport::process;

/// Prints the number of the process that reads the input, found from inside a script by its command line.
const READER: &str = "p=$$; while :; do case $(tr '\\0' ' ' </proc/$p/cmdline) in *hel''lo*) echo $p; exit ;; esac; \
                      p=$(cut -d' ' -f4 /proc/$p/stat); done";

async fn reader(world: &World) -> String {
    let query = op::RunQuery { command: Command::Script(READER.to_owned()), become_root: false };
    match world.ask(query.into()).await.unwrap() {
        HostResponse::CommandOutput(RunOutput { code: 0, stdout, .. }) => stdout.trim().to_owned(),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_shell_is_used_again_until_it_has_ended() {
    let world = World::new();
    let first = reader(&world).await;
    assert_eq!(reader(&world).await, first);
    let done = process::run(&["kill", "-KILL", &first], &[], TIMEOUT).await.unwrap();
    assert_eq!(done.code, Some(0), "{done:?}");
    assert_ne!(reader(&world).await, first);
}

/// Text that would run as a script if misread.
fn tempting(world: &World) -> String {
    let script = format!("touch {}\n", crate::base::quote::quote(&world.path("done")));
    format!("0 1 {0} look 9\n{script}1 {0} look 9\n{script}", script.len()).repeat(5000)
}

#[tokio::test]
async fn unread_input_is_not_run_as_the_next_script() {
    let world = World::new();
    let first = reader(&world).await;
    let run = "2026-11-20-1304-aaaa";
    let marker = marker(run);
    let mut attempt = marker.attempt();
    world.ask(write_marker(&marker, false)).await.unwrap();
    attempt.pid += 1;
    let append = op::AppendJournal {
        run: run.parse().unwrap(),
        attempt: Some(attempt),
        requires_marker: true,
        from_seq: 1,
        text: tempting(&world),
        summary: crate::cluster::runs::summary::tests::sample(1, "restart").into(),
    };
    let error = world.ask(append.into()).await.unwrap_err();
    assert!(error.message.contains("o'hara"), "{error}");
    assert_eq!(reader(&world).await, first, "it was left in good order");

    let (local, path) = (world.path("local"), world.path("state/there"));
    write(&local, tempting(&world));
    std::os::unix::fs::symlink("/dev/full", format!("{path}.etcdops-part")).unwrap();
    let sha256 = "0".repeat(64);
    let put = op::PutFile { local, path, sha256, mode: None, owner: None };
    let error = world.change(put.into(), "full").await.unwrap_err();
    assert_eq!(error.fault, Fault::DiskFull, "{error}");
    assert_ne!(reader(&world).await, first, "what it was sent had no end");
    assert_eq!(world.stat(&world.path("done")).await.kind, None);
}
