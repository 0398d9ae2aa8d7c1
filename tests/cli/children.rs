//! The environment of programs that etcdops starts, and the conditions for starting ssh at all.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use crate::support::cli::Cli;
use crate::support::etcd::Port;

const SECRETS: [(&str, &str); 4] = [
    ("ETCDOPS_USER", "root:hunter2"),
    ("ETCDOPS_PASSWORD", "hunter2"),
    ("ETCDCTL_USER", "root:hunter2"),
    ("ETCDCTL_PASSWORD", "hunter2"),
];

/// A world in which `ssh` keeps its words and its environment, and connects to nothing.
fn with_ssh() -> (Cli, PathBuf) {
    let mut cli = Cli::new();
    let observed = cli.dir("tmp").join("seen");
    let ssh =
        cli.write("bin/ssh", &format!("#!/bin/sh\n{{ echo \"$@\"; env; }} >>'{}'\nexit 255\n", observed.display()));
    std::fs::set_permissions(&ssh, std::fs::Permissions::from_mode(0o755)).unwrap();
    let path = format!("{}:/usr/bin:/bin", ssh.parent().unwrap().display());
    cli.set("PATH", &path);
    for (name, value) in SECRETS {
        cli.set(name, value);
    }
    cli.set("AWS_SECRET_ACCESS_KEY", "for-the-proxy-command");
    (cli, observed)
}

#[test]
fn ssh_does_not_inherit_passwords_and_is_started_only_if_allowed() {
    let (cli, observed) = with_ssh();
    let port = Port::take();
    let endpoint = format!("http://127.0.0.1:{}", port.number);
    let query = |more: &[&str]| {
        let words = ["health", "--endpoints", &endpoint, "--timeout", "3s"];
        cli.run(words.iter().chain(more)).code(12)
    };
    let alone = query(&["--no-ssh"]);
    assert!(!observed.exists(), "ssh was started");
    assert!(!alone.stdout.contains("ssh"), "{}", alone.stdout);

    let _ = query(&[]);
    let observed = std::fs::read_to_string(observed).unwrap();
    assert!(observed.contains("ControlPersist=no") && observed.contains("\nPATH="), "{observed}");
    assert!(!observed.contains("hunter2"), "{observed}");
    assert!(observed.contains("AWS_SECRET_ACCESS_KEY=for-the-proxy-command"), "a ProxyCommand may need it");
}

#[test]
fn no_command_starts_ssh_with_no_ssh() {
    let (cli, observed) = with_ssh();
    let port = Port::take();
    let cluster = format!("{{endpoints: ['http://127.0.0.1:{}'], api: ssh}}", port.number);
    cli.write("etcdops.yaml", &format!("clusters:\n  c: {cluster}\n"));
    let run = |command: &str, flags: &[&str]| {
        cli.run(command.split_whitespace().chain(["--timeout", "3s"]).chain(flags.iter().copied()))
    };
    let reading = [("", 12), ("health --all", 12), ("members", 12), ("alarms", 12), ("top", 3), ("config check", 2)];
    for (command, code) in reading {
        let ran = run(command, &["--no-ssh"]).code(code);
        assert!(!observed.exists() && !ran.stderr.contains("cannot use --no-ssh"), "`{command}`: {ran:?}");
        let _ = run(command, &[]);
        assert!(std::fs::remove_file(&observed).is_ok(), "`{command}` starts ssh without the flag");
    }
    let _ = run("runs list", &["--no-ssh"]).code(0);
    let _ = run("backup", &["--no-ssh"]).code(3).stderr_contains(&["connection refused"]);
    for command in ["logs", "certs", "backup --offline a --yes", "alarms disarm --yes", "restart --plan", "resume"] {
        let _ = run(command, &["--no-ssh"]).code(2).stderr_contains(&["cannot use --no-ssh"]);
    }
    assert!(!observed.exists());
}
