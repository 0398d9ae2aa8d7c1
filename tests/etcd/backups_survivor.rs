//! `backup` of a cluster without quorum.

use serde_json::Value;

use crate::etcd::backups_boot::manifest;
use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::wait_until;

fn list_backups(cli: &Cli) -> Vec<Value> {
    let listed: Value = serde_json::from_str(&cli.run(["backups", "list", "-o", "json"]).code(0).stdout).unwrap();
    listed["backups"].as_array().unwrap().clone()
}

#[test]
fn the_survivor_is_saved_and_displaces_no_good_backup() {
    for version in ["3.3.25", DEFAULT_VERSION] {
        let (cli, mut etcds) = (Cli::new(), Etcds::start(version, 3, false, &[]));
        let keys = "timeout: 3s, ssh: {local: true, become: none}, backups: {store: library, keep: {last: 1}}";
        cli.write("etcdops.yaml", &format!("clusters:\n  c: {{endpoints: {:?}, {keys}}}\n", etcds.urls()));
        wait_until("etcd serves", || etcds.etcdctl(0, &["put", "early", "yes"]).status.success());
        let good = cli.run(["backup", "--no-ssh", "--yes", "--quiet"]).code(0).stdout;

        etcds.control(1, &["put", "late", "yes"]);
        etcds.kill(0);
        etcds.kill(2);
        wait_until("quorum is lost", || cli.run(["health", "--no-ssh", "-o", "json"]).stdout.contains("no-quorum"));

        let _ = cli.run(["backup", "--no-ssh", "--plan"]).code(0);
        assert_eq!(list_backups(&cli).len(), 1);
        let messages = ["from a surviving member", "has no quorum"];
        let saved = cli.run(["backup", "--no-ssh", "--yes", "--quiet"]).code(11).stderr_contains(&messages).stdout;
        let messages = ["c has no quorum", "No backup was added"];
        let _ = cli.run(["backup", "--all", "--no-ssh", "--yes"]).code(11).stderr_contains(&messages);
        let _ = cli.run(["backup", "--no-ssh", "--yes", "--quiet"]).code(11).stdout(&saved);

        let _ = cli.run(["backups", "get", "late", "--from", saved.trim()]).code(0).stdout("yes");
        let _ = cli.run(["backups", "list"]).code(0).stdout_contains(&["POSSIBLY BEHIND"]);
        // Versions without the new key take this for a suspect backup.
        assert!(manifest(&cli, saved.trim()).contains(r#""agreement": "unknown""#));

        let _ = cli.run(["backups", "prune", "--yes"]).code(0);
        let kept = list_backups(&cli);
        assert!(kept.len() == 2 && kept[1]["name"] == good.trim(), "{kept:#?}");

        // A backup before a change never comes from a member without quorum.
        let _ = cli.run(["run", "backup", "--yes"]).code(3).stderr_contains(&["no member is healthy"]);

        // A change of the users creates no revision, but the next outage must still save it.
        etcds.start_again(0);
        wait_until("quorum is back", || etcds.etcdctl(1, &["role", "add", "late"]).status.success());
        etcds.kill(0);
        wait_until("quorum is lost", || cli.run(["health", "--no-ssh", "-o", "json"]).stdout.contains("no-quorum"));
        let _ = cli.run(["backup", "--no-ssh", "--yes"]).code(11).stderr_contains(&["The backup was saved"]);
        assert_eq!(list_backups(&cli).len(), 3);
    }
}
