//! Files sent to a host: complete or not at all, and hidden from other users there.

use tokio::io::AsyncWriteExt;

use super::super::ScriptVariables;
use super::super::shell::{Feed, Payload, Scripts};
use super::*;
use crate::base::quote::quote;
use crate::op;
use crate::transport::process;

/// Runs the script with an input that ends in the middle, as if the connection had broken. Returns its output.
async fn cut_off(script: Payload) -> String {
    let Feed::Bytes(sent) = script.feed else {
        panic!("it reads nothing");
    };
    let mut child = process::spawn(&["sh", "-c", &script.text]).unwrap();
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(&sent[..sent.len() / 2]).await.unwrap();
    drop(stdin);
    let message = child.wait_with_output().await.unwrap().stdout;
    String::from_utf8(message).unwrap()
}

#[tokio::test]
async fn nothing_is_written_if_the_input_breaks_off() {
    let world = World::new();
    let cluster = cluster(world.dir.path());
    let scripts = Scripts { host: &cluster.hosts[0], cluster: "c" };
    let path = world.path("etcd.env");
    write(&path, "ETCD_NAME=h\n");
    let op = replace_text(&path, Some("ETCD_NAME=h\n"), "ETCD_NAME=h\nETCD_INITIAL_CLUSTER=h=http://h:2380\n");
    let (values, tag) = (ScriptVariables::new(), tag("cut"));
    for script in [scripts.build_direct(&op, &values), scripts.build_detached(&op, &tag, &values, 9)] {
        let message = cut_off(script.unwrap()).await;
        assert!(message.contains("\nlost\n"), "{message}");
        assert_eq!(world.stat(&path).await.content.as_deref(), Some("ETCD_NAME=h\n"));
    }
    let query = op::Detached { tag };
    assert_eq!(world.ask(query.into()).await.unwrap(), HostResponse::Detached(DetachedState::Absent));
    // The next call with the same tag succeeds.
    assert_eq!(world.change(op, "cut").await.unwrap(), HostResponse::Done);

    let op = write_marker(&marker("2026-11-20-1304-aaaa"), false);
    let message = cut_off(scripts.build_direct(&op, &values).unwrap()).await;
    assert!(message.contains("\nlost\n"), "{message}");
    let read = world.ask(op::ReadMarker.into()).await.unwrap();
    assert_eq!(read, HostResponse::Marker(None));
}

/// Prints the command lines of the script and the processes above it, up to the one that reads the input, which says hello.
const LINES: &str = "p=$$; while :; do l=$(tr '\\0' ' ' </proc/$p/cmdline); echo \"$l\"; case $l in *hel''lo*) exit ;; esac; \
                     p=$(cut -d' ' -f4 /proc/$p/stat); done";

/// Everybody on the host can read command lines, and a script may hold a config file that only etcd may read.
#[tokio::test]
async fn no_script_is_in_a_command_line() {
    let world = World::new();
    for query in [true, false] {
        let path = world.path("lines");
        let (command, become_root) = (Command::Script(format!("exec >{}; {LINES}", quote(&path))), true);
        let op =
            if query { op::RunQuery { command, become_root }.into() } else { op::Run { command, become_root }.into() };
        world.ask(op).await.unwrap();
        let lines = std::fs::read_to_string(path).unwrap();
        assert!(lines.contains("hello") && !lines.contains("private_dir"), "{lines}");
    }
}
