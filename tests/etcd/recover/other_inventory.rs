//! A personal inventory comes before the team's, which has newer backups.

use super::repeated::wiped;
use super::*;

const TEAM: &str = "../config/etcdops/etcdops.yaml";

#[test]
fn an_older_backup_is_never_selected_silently() {
    let play = Play::up();
    play.0.write("etcdops.yaml", &play.inventory_with("store: personal"));
    play.0.write(TEAM, &play.inventory_with("store: team"));
    play.backup_with(TEAM);
    let older = play.backup_with("etcdops.yaml");
    let _ = play.run(&["recover", "--from-backup", "--plan"]).code(0);
    play.control(&["put", "key", "late"]);
    let newer = play.backup_with(TEAM);
    let names_newer = |command: &str, code| drop(play.0.run(command.split(' ')).code(code).stderr_contains(&[&newer]));

    names_newer("recover --from-backup --yes", 3);
    names_newer("run recover-from-backup --yes", 3);
    assert!(play.control(&["get", "key"]).contains("late"));
    for command in ["backups list", "backups show", "backups keys", "backups verify"] {
        names_newer(command, 0);
    }
    names_newer(&format!("recover --from-backup {older} --plan"), 0);

    let _ = play.run(&["members"]).code(0).stderr_contains(&["hides"]);

    play.crash();
    wiped(&play, &MEMBERS);
    let runs = play.runs();
    for command in ["recover", "recover --yes", "recover --full --yes"] {
        names_newer(command, 3);
    }
    assert_eq!(play.runs(), runs);
    let _ = play.run(&["recover", "--full", "--yes", "--config", TEAM]).code(0);
    assert!(play.control(&["get", "key"]).contains("late"));
}

#[test]
fn a_newer_backup_is_found_in_a_bucket_under_another_name_and_in_the_default_store() {
    let (play, storage) = (Play::up(), Storage::start());
    let restore = || play.run(&["recover", "--from-backup", "--plan"]);
    play.0.write("etcdops.yaml", &play.inventory_with("store: personal"));
    play.backup_with("etcdops.yaml");

    let unrelated = crate::etcd::backups_boot::serving(DEFAULT_VERSION, &[]);
    play.0.write(
        TEAM,
        &format!("clusters:\n  playground: {{endpoints: ['{}'], backups: {{store: x}}}}", unrelated.url(0)),
    );
    let mut colleague = Cli::new();
    colleague.set("ETCDOPS_CONFIG", play.0.work().join(TEAM).to_str().unwrap());
    let _ = colleague.run(["backup", "--yes"]).code(0);
    let _ = restore().code(0);

    play.0.write(TEAM, &play.inventory_with(&format!("store: team, {}", play.copies_in(&storage))));
    let off_site = play.backup_with(TEAM);
    fs::remove_dir_all(play.0.dir("config").join("etcdops/team")).unwrap();
    let _ = restore().code(3).stderr_contains(&[&off_site]);

    play.0.write(TEAM, &play.inventory_with("store: team").replace("  playground:", "  prod:"));
    let renamed = play.backup_with(TEAM);
    let _ = restore().code(3).stderr_contains(&[&renamed, "--cluster prod"]);

    play.0.write("former.yaml", &play.inventory_with(""));
    let private = play.backup_with("former.yaml");
    let _ = restore().code(3).stderr_contains(&[&private, "backups add"]);
    let path = format!("../state/etcdops/backups/playground/{private}/snapshot.db");
    let _ = play.run(&["backups", "add", &path, "--name", &private]).code(0);
    let _ = restore().code(0).stdout_contains(&[&private]);
}
