//! `init` against a cluster that requires TLS and client certificates.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;

use crate::support::certificates::CertificateAuthority;
use crate::support::cli::{Cli, binary_path};
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::terminal::{Terminal, keys};
use crate::support::wait_until;

/// A cluster, and a machine with its certificates in `~/pki` and an `ssh` that always fails.
fn cluster(members: usize) -> (Etcds, Cli) {
    let etcds = Etcds::start(DEFAULT_VERSION, members, true, &[]);
    wait_until("etcd is healthy", || etcds.etcdctl(0, &["endpoint", "health", "--cluster"]).status.success());
    let mut cli = Cli::new();
    symlink(etcds.root.path(), cli.dir("home").join("pki")).unwrap();
    let ssh = cli.write("bin/ssh", "#!/bin/sh\nexit 255\n");
    fs::set_permissions(ssh, fs::Permissions::from_mode(0o755)).unwrap();
    cli.set("PATH", &format!("{}/bin:/usr/bin:/bin", cli.work().display()));
    cli.set("TERM", "xterm");
    (etcds, cli)
}

fn inventory(cli: &Cli) -> PathBuf {
    cli.dir("config").join("etcdops/etcdops.yaml")
}

fn terminal(cli: &Cli, words: &str) -> Terminal {
    let mut command = std::process::Command::new("/bin/bash");
    let line = format!("{} {words}; echo \"code=$?.\"", binary_path().display());
    command.args(["--norc", "-c", &line]).env_clear().envs(cli.environment()).current_dir(cli.work());
    Terminal::with_columns(command, 100)
}

#[test]
fn init_asks_for_everything_that_is_missing() {
    let (etcds, cli) = cluster(2);
    CertificateAuthority::new(&cli.work(), "another CA");
    let address = etcds.url(0).replace("https://", "");
    let mut init = terminal(&cli, "init");
    for (explanation, question, response) in [
        ("", "any member: ", address.as_str()),
        ("The port requires TLS", "CA certificate file: ", "missing.pem"),
        ("cannot read the CA bundle", "CA certificate file: ", "ca.pem"),
        ("did not sign", "CA certificate file: ", "~/pki/ca.pem"),
        ("requires a client certificate", "Client certificate file: ", "client.key"),
        ("no certificate", "Client certificate file: ", "client.pem"),
        ("", "Client key file [client.key]: ", "~/pki/client.key"),
        ("does not", "Client certificate file [client.pem]: ", ""),
        ("", "Client key file [client.key]: ", ""),
        ("rejected that client certificate", "Client certificate file: ", "~/pki/client.pem"),
        ("", "Client key file [~/pki/client.key]: ", ""),
        ("", "Cluster name [main]: ", "my cluster"),
        ("white space", "Cluster name [main]: ", "prod"),
        ("", "(Enter: none): ", ""),
    ] {
        let shown = init.wait_for_text(question);
        assert!(shown.contains(explanation), "no `{explanation}` before `{question}`: {shown}");
        init.send(&keys(response));
        // The answered question is drawn once more.
        init.wait_for_text("\n");
    }
    let shown = init.wait_for_text("[y/N] ");
    assert_eq!(shown.matches("warning:").count(), 1, "{shown}");
    init.send("y\r");
    init.wait_for_text("code=");

    let text = fs::read_to_string(inventory(&cli)).unwrap();
    assert!(shown.contains("cannot connect over SSH") && !text.contains("cannot connect"), "{shown}\n{text}");
    let key = cli.dir("home").join("pki/client.key").display().to_string();
    assert!(text.contains("  prod:\n") && text.contains(&key) && !text.contains("http://"), "{text}");
    let _ = cli.run(["members"]).code(0).stdout_contains(&["e1", "e2"]);
}

#[test]
fn init_names_the_missing_flags_if_it_cannot_ask() {
    let (etcds, cli) = cluster(1);
    let address = etcds.url(0).replace("https://", "");
    let _ =
        cli.run(["init", &address]).code(3).stderr_contains(&[&etcds.url(0), "--cacert FILE --cert FILE --key FILE"]);
    let shown = terminal(&cli, &format!("init {address} --yes --cacert ~/pki/ca.pem")).wait_for_exit(3);
    // The hint repeats `--cacert`, so it is wrapped.
    let shown = shown.split_whitespace().filter(|word| *word != "\\").collect::<Vec<_>>().join(" ");
    assert!(shown.contains("requires a client certificate") && shown.contains("ca.pem --cert FILE"), "{shown}");
    terminal(&cli, "init --yes").wait_for_exit(2);
    assert!(!inventory(&cli).exists());
}
