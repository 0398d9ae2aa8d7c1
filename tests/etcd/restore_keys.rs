//! Single keys of a backup put back into a running cluster of real etcd.

use etcd_client::Client;
use etcdops::base::duration::Span;
use etcdops::op::keys::KeyWrite;
use etcdops::op::{Call, CallTarget, EtcdOp, NoProgress};
use etcdops::transport::Transport;

use crate::etcd::backups_boot::{cli_with, serving};
use crate::etcd::health::{cluster_of, transport};
use crate::support::cli::{Cli, CliOutput};
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::keys::key;
use crate::support::terminal::Terminal;
use crate::support::wait_until;

/// A cluster with these keys, in backup `before`.
pub fn backed_up(version: &str, keys: &[(&str, &str)]) -> (Etcds, Cli) {
    let etcds = serving(version, &[]);
    let cli = cli_for(&etcds);
    for (key, value) in keys {
        etcds.control(0, &["put", key, value]);
    }
    backup(&etcds, &cli, "before");
    (etcds, cli)
}

/// A working directory whose inventory names this cluster and a backup store.
pub fn cli_for(etcds: &Etcds) -> Cli {
    let cli = cli_with(&etcds.version);
    let urls = etcds.urls().join(", ");
    cli.write("etcdops.yaml", &format!("clusters:\n  c:\n    endpoints: [{urls}]\n    backups: {{store: library}}\n"));
    cli
}

pub fn backup(etcds: &Etcds, cli: &Cli, name: &str) {
    let file = etcds.path(&format!("{name}.db")).to_string_lossy().into_owned();
    etcds.control(0, &["snapshot", "save", &file]);
    let _ = cli.run(["backups", "add", &file]).code(0);
}

pub fn value(etcds: &Etcds, key: &str) -> String {
    let output = etcds.etcdctl(0, &["get", "--print-value-only", key]);
    String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
}

const SHOP: &[(&str, &str)] = &[
    ("/registry/namespaces/shop", "namespace"),
    ("/registry/pods/shop/web", "SECRET-one"),
    ("/registry/secrets/shop/token", "SECRET-token"),
    ("/registry/pods/other/web", "other"),
    ("/app/a", "1"),
    ("/app/b", "1"),
];

#[test]
fn a_deleted_namespace_comes_back_and_nothing_else_changes() {
    for version in ["3.3.25", "3.7.3"] {
        let (etcds, cli) = backed_up(version, SHOP);
        for key in ["/registry/namespaces/shop", "/registry/secrets/shop/token", "/app/a"] {
            etcds.control(0, &["del", key]);
        }
        etcds.control(0, &["put", "/registry/pods/shop/web", "two"]);
        etcds.control(0, &["put", "/registry/pods/shop/new", "new"]);
        let words = ["restore-keys", "--namespace", "shop", "--from", "before"];
        let keys = "\
Keys
  + /registry/namespaces/shop
  ~ /registry/pods/shop/web
  + /registry/secrets/shop/token
";
        let plan = cli.run(words.iter().chain(&["--plan"])).code(0);
        let plan = plan.stdout_contains(&["add 2, change 1, delete 0", "the current values of 1 key", keys]);
        assert!(plan.stdout.contains("deletes an object whose owner"), "{}", plan.stdout);
        let refused = cli.run(words).code(3);
        let _ = refused.stderr_contains(&["not a terminal"]);
        assert_eq!(value(&etcds, "/registry/namespaces/shop"), "");
        let done = cli.run(words.iter().chain(&["--yes"])).code(0);
        for (key, expected) in &SHOP[..4] {
            assert_eq!(value(&etcds, key), *expected, "{key}\n{}", done.stderr);
        }
        assert_eq!(value(&etcds, "/registry/pods/shop/new"), "new");
        assert_eq!(value(&etcds, "/app/a"), "");
        // No value is shown or recorded, and no list is left behind.
        assert!(!(done.stderr + &done.stdout).contains("SECRET"));
        let found = std::fs::read_dir(cli.work().join("library/c")).unwrap();
        let hidden = found.filter(|entry| entry.as_ref().unwrap().file_name().to_string_lossy().starts_with('.'));
        assert_eq!(hidden.count(), 0);
        let records = cli.command_at("grep".as_ref()).args(["-r", "SECRET"]).arg(cli.dir("state")).output();
        assert!(records.unwrap().stdout.is_empty());
        let _ = cli.run(words.iter().chain(&["--plan"])).code(0).stdout_contains(&["Nothing differs"]);
    }
}

#[test]
fn extra_keys_are_deleted_and_leased_keys_restored_only_on_request() {
    let (etcds, cli) = backed_up(DEFAULT_VERSION, SHOP);
    let granted = String::from_utf8(etcds.etcdctl(0, &["lease", "grant", "600"]).stdout).unwrap();
    let lease = format!("--lease={}", granted.split_whitespace().nth(1).unwrap());
    etcds.control(0, &["put", &lease, "/app/lock", "held"]);
    backup(&etcds, &cli, "leased");
    etcds.control(0, &["del", "/app/lock"]);
    etcds.control(0, &["put", &lease, "/app/new-lock", "held"]);
    etcds.control(0, &["put", "/app/extra", "1"]);
    let run = |more: &[&str]| {
        let words = ["restore-keys", "--prefix", "/app/", "--from", "leased", "--yes"];
        cli.run(words.iter().chain(more)).code(0)
    };
    let _ = run(&[]);
    assert_eq!(value(&etcds, "/app/extra"), "1");
    let _ = run(&["--delete-extra"]);
    let observed = ["/app/extra", "/app/lock", "/app/new-lock"].map(|key| value(&etcds, key));
    assert_eq!(observed, ["", "", "held"]);
    let _ = run(&["--leased"]);
    assert_eq!(value(&etcds, "/app/lock"), "held");
    let _ = cli.run(["restore-keys", "--from", "before"]).code(2).stderr_contains(&["no keys selected"]);
    // A mistyped prefix deletes nothing.
    etcds.control(0, &["put", "/ap/other", "1"]);
    let words = ["restore-keys", "--prefix", "/ap/", "--from", "leased", "--delete-extra", "--yes"];
    let _ = cli.run(words).code(3).stderr_contains(&["backup leased has none of these keys"]);
    assert_eq!(value(&etcds, "/ap/other"), "1");
}

/// The versions on both sides of the change to keys-only requests, which have no leases since 3.7.
const OLD_AND_NEW: [&str; 2] = ["3.3.25", "3.7.3"];

/// Grants a lease, and returns its ID in hex.
fn grant_lease(etcds: &Etcds) -> String {
    etcds.control(0, &["lease", "grant", "3600"]).split_whitespace().nth(1).unwrap().to_owned()
}

/// The keys that are attached to a lease, sorted.
fn attached_keys(etcds: &Etcds, lease: &str) -> Vec<String> {
    let text = etcds.control(0, &["lease", "timetolive", "--keys", lease]);
    let list = text.split_once("([").and_then(|(_, rest)| rest.split_once("])")).unwrap().0;
    let mut keys: Vec<String> = list.split_whitespace().map(str::to_owned).collect();
    keys.sort();
    keys
}

#[test]
fn leased_keys_in_the_cluster_are_neither_overwritten_nor_deleted() {
    for version in OLD_AND_NEW {
        let (etcds, cli) = backed_up(version, &[("/app/a", "1"), ("/app/leader", "old")]);
        let lease = grant_lease(&etcds);
        etcds.control(0, &["put", "--lease", &lease, "/app/leader", "elected"]);
        etcds.control(0, &["put", "--lease", &lease, "/app/lock", "held"]);
        etcds.control(0, &["put", "/app/a", "2"]);
        etcds.control(0, &["put", "/app/extra", "1"]);
        let words = ["restore-keys", "--prefix", "/app/", "--from", "before", "--delete-extra"];
        let values = || ["/app/a", "/app/extra", "/app/leader", "/app/lock"].map(|key| value(&etcds, key));

        let plan = cli.run(words.iter().chain(&["--plan"])).code(0);
        let _ = plan.stdout_contains(&["change 1, delete 1", "belong to a lease"]);
        let _ = cli.run(words.iter().chain(&["--yes"])).code(0);
        assert_eq!(values(), ["1", "", "elected", "held"], "{version}");
        assert_eq!(attached_keys(&etcds, &lease), ["/app/leader", "/app/lock"], "{version}");

        // The flag allows overwriting a leased key, but never deleting one.
        let _ = cli.run(words.iter().chain(&["--leased", "--yes"])).code(0);
        assert_eq!(values(), ["1", "", "old", "held"], "{version}");
        assert_eq!(attached_keys(&etcds, &lease), ["/app/lock"], "{version}");
    }
}

#[test]
fn a_key_that_gains_a_lease_after_the_plan_is_kept_and_reported() {
    for version in OLD_AND_NEW {
        let (etcds, cli) = backed_up(version, &[("/app/a", "1"), ("/app/b", "1"), ("/app/c", "1")]);
        for key in ["/app/a", "/app/b", "/app/c", "/app/extra"] {
            etcds.control(0, &["put", key, "2"]);
        }
        let words = ["restore-keys", "--prefix", "/app/", "--from", "before", "--delete-extra", "--plan-out", "plan"];
        let _ = cli.run(words).code(0);
        let lease = grant_lease(&etcds);
        // `/app/c` gets the value of the backup, but disappears with the lease.
        for (key, value) in [("/app/b", "2"), ("/app/c", "1"), ("/app/extra", "2")] {
            etcds.control(0, &["put", "--lease", &lease, key, value]);
        }
        let _ = cli.run(["apply", "plan", "--yes"]).code(1).stderr_contains(&["Skipped: /app/b, /app/c, /app/extra"]);
        assert_eq!(["/app/a", "/app/b", "/app/extra"].map(|key| value(&etcds, key)), ["1", "2", "2"], "{version}");
        assert_eq!(attached_keys(&etcds, &lease), ["/app/b", "/app/c", "/app/extra"], "{version}");
    }
}

/// A plan that an earlier release made against etcd 3.7 lists leased keys with their current revision.
#[tokio::test]
async fn a_write_is_refused_for_a_leased_key_whose_revision_is_unchanged() {
    for version in OLD_AND_NEW {
        let etcds = serving(version, &[]);
        etcds.control(0, &["put", "--lease", &grant_lease(&etcds), "lock", "held"]);
        let mut client = Client::connect([etcds.url(0)], None).await.unwrap();
        let expected_revision = client.get("lock", None).await.unwrap().kvs()[0].mod_revision().unsigned_abs();
        let transport = transport(&cluster_of(&etcds), None);
        for (unless_leased, expected) in [(true, "held"), (false, "")] {
            let op = EtcdOp::WriteKeys(vec![KeyWrite {
                lease: None,
                key: b"lock".to_vec(),
                expected_revision,
                value: None,
                unless_leased,
            }]);
            let call = Call { to: CallTarget::Etcd { endpoint: etcds.url(0), op }, timeout: Span::seconds(30) };
            transport.perform(&call, &NoProgress).await.unwrap();
            assert_eq!(value(&etcds, "lock"), expected, "{version}");
        }
    }
}

#[test]
fn requests_are_split_to_fit_a_low_limit_of_transaction_operations() {
    for version in OLD_AND_NEW {
        let etcds = serving(version, &["--max-txn-ops=16"]);
        let cli = cli_for(&etcds);
        let pods: Vec<String> = (0..40).map(|number| format!("/registry/pods/ns-{number:02}/web")).collect();
        for pod in &pods {
            etcds.control(0, &["put", pod, "pod"]);
        }
        backup(&etcds, &cli, "before");
        etcds.control(0, &["del", "--prefix", "/registry/pods/"]);
        etcds.control(0, &["put", "/registry/namespaces/ns-01", "namespace"]);
        let words = ["restore-keys", "--prefix", "/registry/pods/", "--from", "before", "--plan-out", "plan"];
        let _ = cli.run(words).code(0);
        let plan = std::fs::read_to_string(cli.work().join("plan")).unwrap();
        assert!(plan.contains("These namespaces do not exist: ns-00, ns-02,"), "{version}: {plan}");
        etcds.control(0, &["put", &pods[7], "mine"]);
        let _ = cli.run(["apply", "plan", "--yes"]).code(1).stderr_contains(&["skipped 1 key"]);
        let values = etcds.control(0, &["get", "--prefix", "/registry/pods/", "--print-value-only"]);
        let expected: Vec<&str> = (0..pods.len()).map(|number| if number == 7 { "mine" } else { "pod" }).collect();
        assert_eq!(values.lines().collect::<Vec<_>>(), expected, "{version}");
    }
}

#[test]
fn a_key_that_has_changed_since_the_comparison_is_left_as_it_is() {
    let (etcds, cli) = backed_up(DEFAULT_VERSION, SHOP);
    etcds.control(0, &["del", "/app/a"]);
    etcds.control(0, &["put", "/app/b", "2"]);
    let words = ["restore-keys", "--prefix", "/app/", "--from", "before", "--plan-out", "plan"];
    let _ = cli.run(words).code(0);
    etcds.control(0, &["put", "/app/b", "3"]);
    let applied = cli.run(["apply", "plan", "--yes"]).code(1);
    let _ = applied.stdout_contains(&["1 key written; left as they are", "/app/b"]);
    assert_eq!([value(&etcds, "/app/a"), value(&etcds, "/app/b")], ["1", "3"]);
}

/// The archive of a data directory, and an encrypted snapshot; and an operator who says no first.
#[test]
fn offline_and_encrypted_backups_are_accepted() {
    let (mut etcds, cli) = backed_up(DEFAULT_VERSION, SHOP);
    let to = key(&cli.work().join("key"));
    let plain = std::fs::read_to_string(cli.work().join("etcdops.yaml")).unwrap();
    let encrypting = format!("library, encrypt: {{to: [{to}], identity: key}}}}");
    cli.write("etcdops.yaml", &plain.replace("library}", &encrypting));
    backup(&etcds, &cli, "sealed");
    cli.write("etcdops.yaml", &plain);
    etcds.kill(0);
    let data = etcds.nodes[0].dir.join("data").to_string_lossy().into_owned();
    let _ = cli.run(["backups", "add", &data, "--name", "cold"]).code(0);
    etcds.start_again(0);
    wait_until("etcd serves", || etcds.etcdctl(0, &["del", "--prefix", "/app/"]).status.success());
    let words = ["restore-keys", "/app/a", "--from", "cold"];
    let mut asked = cli.command();
    asked.args(words);
    let mut terminal = Terminal::spawn(asked);
    let shown = terminal.wait_for_text(crate::support::terminal::PROCEED);
    assert!(shown.contains("+ /app/a"), "{shown}");
    terminal.send("n\r");
    let shown = terminal.read_to_end();
    assert!(shown.contains("declined; nothing was changed"), "{shown}");
    assert_eq!(value(&etcds, "/app/a"), "");
    let _ = cli.run(words.iter().chain(&["--yes"])).code(0);
    let words = ["restore-keys", "/app/b", "--from", "sealed", "--yes"];
    let _ = cli.run(words).code(3).stderr_contains(&["--identity FILE"]);
    let _ = cli.run(words.iter().chain(&["--identity", "key"])).code(0);
    assert_eq!([value(&etcds, "/app/a"), value(&etcds, "/app/b")], ["1", "1"]);
}

/// The arguments of the command that the output suggests after `label`, with `--yes`.
pub fn suggested(ran: &CliOutput, label: &str) -> Vec<String> {
    let output = format!("{}{}", ran.stdout, ran.stderr);
    let rest = output.rsplit_once(label).and_then(|(_, rest)| rest.split_once("etcdops "));
    let line = rest.and_then(|(_, rest)| rest.lines().next()).unwrap_or_else(|| panic!("no `{label}` in {output}"));
    line.split_whitespace().chain(["--yes"]).map(str::to_owned).collect()
}
