//! States that etcd's status does not show: a full database of etcd 3.3, a rejected login, and a silent host.

use serde_json::Value;

use super::{all_healthy, cluster_of, until};
use crate::support::cli::Cli;
use crate::support::etcd::Etcds;
use crate::support::fakes::Fake;
use crate::support::terminal::{Terminal, screen};

fn document(cli: &Cli, etcds: &Etcds, arguments: &[&str], code: i32) -> Value {
    let url = etcds.url(0);
    let ran = cli.run(["health", "-o", "json", "--endpoints", &url].iter().chain(arguments)).code(code);
    serde_json::from_str(&ran.stdout).unwrap()
}

#[tokio::test]
async fn a_full_database_of_etcd_3_3_is_not_healthy() {
    let etcds = Etcds::start("3.3.25", 1, false, &["--quota-backend-bytes=500000"]);
    until(&cluster_of(&etcds), "healthy", all_healthy).await;
    let cli = Cli::new();
    assert_eq!(document(&cli, &etcds, &[], 0)["writes"]["accepted"], Value::Null);
    assert_eq!(document(&cli, &etcds, &["--try-write"], 0)["writes"]["accepted"], true);

    let value = "x".repeat(100_000);
    assert!((0..200).any(|_| !etcds.etcdctl(0, &["put", "big", &value]).status.success()));
    for arguments in [&[][..], &["--try-write"]] {
        let full = document(&cli, &etcds, arguments, 10);
        assert_eq!(full["writes"]["accepted"], false, "{full:#}");
        assert_eq!(full["problems"][0]["severity"], "critical", "{full:#}");
    }
}

#[tokio::test]
async fn a_rejected_login_leaves_the_state_unknown() {
    for version in ["3.4.23", "3.5.35"] {
        let etcds = Etcds::start(version, 1, false, &[]);
        until(&cluster_of(&etcds), "healthy", all_healthy).await;
        etcds.control(0, &["user", "add", "root:secret"]);
        etcds.control(0, &["user", "grant-role", "root", "root"]);
        etcds.control(0, &["auth", "enable"]);
        let with_password = |password| {
            let mut cli = Cli::new();
            cli.set("ETCDOPS_PASSWORD", password);
            cli
        };
        assert_eq!(document(&with_password("secret"), &etcds, &["--user", "root"], 0)["verdict"], "healthy");

        let denied = document(&with_password("outdated"), &etcds, &["--user", "root"], 12);
        assert_eq!(denied["verdict"], "unknown", "{denied:#}");
        assert_eq!(denied["problems"][0]["code"], "authentication-failed", "{denied:#}");

        // Without any credentials, etcd still proves its quorum.
        let (cli, url) = (Cli::new(), etcds.url(0));
        let _ = cli.run(["health", "--endpoints", &url]).code(0).stdout_contains(&[
            "is healthy",
            "not checked: ",
            "data loss",
        ]);
        // Up to 3.4, the status needs no login.
        if version != "3.4.23" {
            let _ = cli
                .run(["health", "--endpoints", &url, "-o", "nagios"])
                .code(1)
                .stdout_contains(&["etcd denied access"]);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_terminal_shows_etcd_first_and_ends_with_only_the_final_headline() {
    let etcds = Etcds::start("3.5.35", 1, false, &[]);
    until(&cluster_of(&etcds), "healthy", all_healthy).await;
    let (cli, sshd) = (Cli::new(), Fake::black_hole().await);
    let ssh = cli.write("ssh_config", &format!("Host *\n  HostName 127.0.0.1\n  Port {}\n", sshd.address.port()));
    let (url, ssh) = (etcds.url(0), ssh.display());
    let hosts = format!("hosts: {{e1: {{client_url: '{url}'}}}}");
    cli.write(
        "etcdops.yaml",
        &format!("clusters: {{c: {{endpoints: ['{url}'], ssh: {{config: '{ssh}'}}, {hosts}}}}}\n"),
    );
    let mut command = cli.command();
    command.args(["health", "--timeout", "6s"]).env("TERM", "xterm").env("COLUMNS", "100");

    let shown = tokio::task::block_in_place(|| Terminal::with_columns(command, 100).read_to_end());
    let (first, _) = shown.split_once("Checking e1...").unwrap_or_else(|| panic!("no preview in {shown:?}"));
    assert!(first.contains("leader") && !first.contains("not checked"), "{first}");
    let last = screen(&shown, 100).join("\n");
    assert!(last.starts_with("c is healthy (partly checked): 1 of 1 member up"), "{last}");
    assert_eq!((last.matches("MEMBER").count(), last.matches("Checking").count()), (1, 0), "{last}");
    assert!(last.contains("not checked: "), "{last}");
}

#[tokio::test]
async fn a_test_write_finds_a_low_request_limit_and_changes_no_key() {
    for version in ["3.3.25", "3.4.23", "3.5.35", "3.6.16", "3.7.3"] {
        for (limit, code) in [("--max-request-bytes=1024", 10), ("--max-request-bytes=8192", 0)] {
            let etcds = Etcds::start(version, 1, false, &[limit]);
            until(&cluster_of(&etcds), "healthy", all_healthy).await;
            etcds.control(0, &["put", "health", "kept"]);
            let read = || etcds.control(0, &["get", "health", "-w", "json"]);
            let (mut cli, before) = (Cli::new(), read());
            assert_eq!(document(&cli, &etcds, &["--try-write"], code)["writes"]["accepted"], code == 0, "{version}");
            assert_eq!(read(), before, "{version}");

            for command in ["user add root:secret", "user add nobody:secret", "auth enable"] {
                etcds.control(0, &command.split(' ').collect::<Vec<_>>());
            }
            cli.set("ETCDOPS_PASSWORD", "secret");
            let url = etcds.url(0);
            let ran = cli.run(["health", "-o", "json", "--try-write", "--user", "nobody", "--endpoints", &url]);
            let found: Value = serde_json::from_str(&ran.stdout).unwrap();
            assert_eq!(found["writes"]["accepted"], code == 0, "{version} without any permission: {found:#}");
        }
    }
}
