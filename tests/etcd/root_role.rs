//! Plans that need etcd's root role, for users with a password and users from a certificate.

use serde_json::Value;

use crate::support::cli::{Cli, CliOutput};
use crate::support::etcd::Etcds;
use crate::support::wait_until;

const REQUIRED: &str = "root role is required";

/// A cluster in which `admin` has the root role, and `app` may write all keys.
fn with_users(version: &str, members: usize) -> Etcds {
    let etcds = Etcds::start(version, members, true, &[]);
    wait_until("etcd serves", || (0..members).all(|index| etcds.etcdctl(index, &["put", "a", "b"]).status.success()));
    for command in [
        "role add root",
        "role add app",
        "role grant-permission app readwrite ! --from-key",
        "user add root:secret",
        "user add admin:secret",
        "user add app:secret",
        "user grant-role root root",
        "user grant-role admin root",
        "user grant-role app app",
        "auth enable",
    ] {
        etcds.control(0, &command.split(' ').collect::<Vec<_>>());
    }
    etcds
}

/// Runs a command with a client certificate that has this common name.
fn run_as(etcds: &Etcds, common_name: &str, command: &str) -> CliOutput {
    etcds.ca.as_ref().unwrap().issue_as(etcds.root.path(), "user", &[], common_name);
    let mut cli = Cli::new();
    if command.contains("--user") {
        cli.set("ETCDOPS_PASSWORD", "secret");
    }
    let (url, root) = (etcds.url(0), etcds.root.path().display());
    let tls = format!("--cacert {root}/ca.pem --cert {root}/user.pem --key {root}/user.key");
    cli.run(format!("{command} --endpoints {url} {tls} --timeout 20s").split(' '))
}

fn status(etcds: &Etcds) -> Value {
    let all: Value = serde_json::from_str(&etcds.control(0, &["endpoint", "status", "-w", "json"])).unwrap();
    all[0]["Status"].clone()
}

#[test]
fn a_backup_is_refused_without_the_role_and_the_check_writes_nothing() {
    for version in ["3.3.25", "3.4.23", "3.5.30", "3.5.35", "3.6.16", "3.7.3"] {
        println!("etcd {version}");
        let etcds = with_users(version, 1);
        let index = || status(&etcds)["raftIndex"].as_u64().unwrap();
        let before = index();
        for user in ["app", "unknown"] {
            let _ = run_as(&etcds, user, "backup --yes").code(3).stderr_contains(&[REQUIRED]);
        }
        let plan = run_as(&etcds, "admin", "backup --plan").code(0);
        assert!(!format!("{}{}", plan.stdout, plan.stderr).contains("role"));
        assert_eq!(index(), before);

        let _ = run_as(&etcds, "app", "backup --yes --user app").code(3).stderr_contains(&[REQUIRED]);
        assert_eq!(index(), before + 1, "only the login is in the WAL");
        let _ = run_as(&etcds, "app", "backup --yes --user admin").code(0);
    }
}

#[test]
fn leadership_and_alarms_need_the_role_only_where_etcd_checks_it() {
    for (version, is_checked) in
        [("3.3.25", false), ("3.4.23", false), ("3.5.16", false), ("3.5.35", true), ("3.7.3", true)]
    {
        println!("etcd {version}");
        let etcds = with_users(version, 2);
        let before = status(&etcds);
        for command in ["run disarm-alarms --set alarms=nospace --yes", "move-leader --yes"] {
            let ran = run_as(&etcds, "app", command);
            let _ = if is_checked { ran.code(3).stderr_contains(&[REQUIRED]) } else { ran.code(0) };
        }
        assert_eq!(status(&etcds)["leader"] == before["leader"], is_checked);
    }
}
