//! Alarms that name no member or the wrong one, and members with different content.

use etcdops::base::files::write_private;
use serde_json::Value;

use super::{all_healthy, cluster_of, until};
use crate::support::cli::{Cli, CliOutput};
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::wait_until;

fn health(etcds: &Etcds, words: &[&str]) -> CliOutput {
    let endpoints = etcds.urls().join(",");
    let all = ["health", "--endpoints", &endpoints].into_iter();
    Cli::new().run(all.chain(words.iter().copied()))
}

/// Raises an alarm as a member would: 0 names none.
fn raise(etcds: &Etcds, member: &str) {
    let body = format!(r#"{{"action":"ACTIVATE","memberID":"{member}","alarm":"CORRUPT"}}"#);
    let mut stream = std::net::TcpStream::connect(("127.0.0.1", etcds.nodes[0].client.number)).unwrap();
    let request = format!(
        "POST /v3/maintenance/alarm HTTP/1.1\r\nhost: e\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}",
        body.len()
    );
    std::io::Write::write_all(&mut stream, request.as_bytes()).unwrap();
    let mut response = String::new();
    std::io::Read::read_to_string(&mut stream, &mut response).unwrap();
    assert!(response.contains("200 OK"), "{response}");
}

/// Changes a value in the stopped member's database, as a bad disk would.
fn corrupt(etcds: &Etcds, index: usize, (good, bad): (&[u8], &[u8])) {
    let path = database(etcds, index);
    let mut content = std::fs::read(&path).unwrap();
    let places: Vec<usize> = (0..content.len() - good.len()).filter(|at| content[*at..].starts_with(good)).collect();
    assert!(!places.is_empty());
    for place in places {
        content[place..place + bad.len()].copy_from_slice(bad);
    }
    write_private(&path, &content).unwrap();
}

/// Restarts the third member with another value of one key. Its revision and key count stay the same.
fn diverge(etcds: &mut Etcds) {
    let (good, bad) = (b"AAAA-good".as_slice(), b"AAAA-evil".as_slice());
    etcds.control(0, &["put", "k", "AAAA-good"]);
    wait_until("it is in the database", || {
        let content = std::fs::read(database(etcds, 2)).unwrap();
        content.windows(good.len()).any(|part| part == good)
    });
    etcds.kill(2);
    corrupt(etcds, 2, (good, bad));
    etcds.start_again(2);
}

fn database(etcds: &Etcds, index: usize) -> std::path::PathBuf {
    etcds.nodes[index].dir.join("data/member/snap/db")
}

#[tokio::test]
async fn diverged_member_is_identified_by_the_majority_and_not_by_the_alarm() {
    let mut etcds = Etcds::start(DEFAULT_VERSION, 3, false, &[]);
    let cluster = cluster_of(&etcds);
    let observed = until(&cluster, "healthy", all_healthy).await;
    diverge(&mut etcds);
    until(&cluster, "all are back", all_healthy).await;
    let _ = health(&etcds, &["--deep"]).code(10).stdout_contains(&[
        "has inconsistent data",
        "127.0.0.1",
        "differs from the majority",
        "replace-member",
    ]);

    let innocent = observed.members[1].member.as_ref().unwrap();
    raise(&etcds, &innocent.id.0.to_string());
    assert!(!etcds.etcdctl(0, &["put", "a", "b"]).status.success());
    let ran = health(&etcds, &["-o", "json"]).code(10);
    let document: Value = serde_json::from_str(&ran.stdout).unwrap();
    assert_eq!(document["writes"]["accepted"], false);
    let problem = &document["problems"][0];
    assert_eq!(problem["severity"], "critical");
    let hint = problem["hint"].as_str().unwrap();
    let port = etcds.nodes[2].client.number.to_string();
    let first = hint.lines().next().unwrap();
    assert!(first.starts_with("etcdops") && first.contains("replace-member") && first.contains(&port), "{hint}");
    assert!(hint.ends_with(" alarms disarm"), "{hint}");
}

#[tokio::test]
async fn accepting_the_state_finds_a_difference_that_is_not_known_yet() {
    let mut etcds = Etcds::start(DEFAULT_VERSION, 3, false, &[]);
    let cluster = cluster_of(&etcds);
    until(&cluster, "healthy", all_healthy).await;
    diverge(&mut etcds);
    until(&cluster, "all are back", all_healthy).await;
    let _ = health(&etcds, &["--accept-state", "--timeout", "30s"])
        .code(10)
        .stdout_contains(&["differs from the majority"]);
}

#[tokio::test]
async fn a_large_database_is_compared_after_a_restart_and_before_a_removal() {
    let mut etcds = Etcds::start(DEFAULT_VERSION, 3, false, &[]);
    let (cluster, cli) = (cluster_of(&etcds), Cli::new());
    until(&cluster, "healthy", all_healthy).await;
    let mut client = etcd_client::Client::connect([etcds.url(0)], None).await.unwrap();
    for number in 0..66 {
        client.put(format!("large/{number}"), vec![b'x'; 1 << 20], None).await.unwrap();
    }
    until(&cluster, "all have the data", |observed| {
        all_healthy(observed) && observed.members.iter().all(|state| state.db_size_in_use > Some(64 << 20))
    })
    .await;
    let inventory = format!("clusters: {{c: {{endpoints: {:?}}}}}\n", etcds.urls());
    cli.write("etcdops.yaml", &inventory);
    let check = || cli.run(["health", "--no-ssh", "--timeout", "60s", "-o", "json"]);
    let hashes = |ran: CliOutput| {
        let document: Value = serde_json::from_str(&ran.code(0).stdout).unwrap();
        document["checks"].as_array().unwrap().iter().find(|check| check["name"] == "hashes").unwrap().clone()
    };
    assert_eq!(hashes(check())["result"], "passed");
    let skipped = hashes(check());
    assert!(skipped["result"] == "not-checked" && skipped.to_string().contains("needs --deep"), "{skipped}");

    diverge(&mut etcds);
    until(&cluster, "all are back", all_healthy).await;
    let _ = check().code(10).stdout_contains(&["data-differs"]);

    // Other accounts have no record of the difference.
    let removal = |member: &str| {
        let colleague = Cli::new();
        colleague.write("etcdops.yaml", &inventory);
        colleague.run(["remove-member", member, "--plan", "--accept", "peers"])
    };
    let _ = removal("e3").code(0).stdout_contains(&["keys that only e3 has", "Back up e3"]);
    let _ = removal("e1").code(3).stderr_contains(&["majority"]);
}

#[tokio::test]
async fn alarm_without_a_member_blocks_writes_and_is_disarmed_as_hinted() {
    let etcds = Etcds::start(DEFAULT_VERSION, 3, false, &[]);
    let cluster = cluster_of(&etcds);
    until(&cluster, "healthy", all_healthy).await;
    raise(&etcds, "0");
    assert!(!etcds.etcdctl(0, &["put", "a", "b"]).status.success());
    let _ = health(&etcds, &["-o", "nagios"])
        .code(2)
        .stdout_contains(&["ETCD CRITICAL - ", "refuses all writes: alarm CORRUPT"]);
    let ran = health(&etcds, &["-o", "json"]).code(10);
    let document: Value = serde_json::from_str(&ran.stdout).unwrap();
    let hint = document["problems"][0]["hint"].as_str().unwrap();
    let words: Vec<&str> = hint.strip_prefix("etcdops ").unwrap().split(' ').collect();
    assert_eq!(words[2..], ["alarms", "disarm"], "{hint}");
    let _ = Cli::new().run([&words[..], &["--yes"]].concat()).code(0);
    let _ = health(&etcds, &[]).code(0);
    etcds.control(0, &["put", "a", "b"]);
}
