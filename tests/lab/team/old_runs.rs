//! Runs whose hosts or whose cluster are gone.

use etcdops::base::files::write_private;

use crate::support::lab::Lab;
use crate::support::runs::run_id;

const FAILING: &str = "title: Patch etcd-1
steps:
  - {id: patch, hosts: etcd-1, do: {host.run: {script: 'false', risk: change, affects: none}}}
";

#[test]
fn a_colleague_reads_a_run_on_a_host_that_has_left_the_inventory() {
    let lab = Lab::up(&["--inventory", "smallest"]);
    lab.etcdops(&["restart", "etcd-3", "--yes"]).expect_success();
    let run = run_id(lab.bastion());

    let inventory = lab.dir().join("etcdops.yaml");
    let text = std::fs::read_to_string(&inventory).unwrap();
    write_private(&inventory, text.replace(", \"http://etcd-3:2379\"", "").as_bytes()).unwrap();

    let colleague = lab.other_bastion("colleague");
    colleague.etcdops(&["runs", "show", &run, "--plan"]).assert_output(0, &["etcd-3"]);
    colleague.etcdops(&["runs", "report", &run, "--as", "markdown"]).assert_output(0, &["etcd-3"]);
}

#[test]
fn a_run_from_before_a_recovery_can_only_be_abandoned() {
    let lab = Lab::up(&["--members", "1"]);
    lab.etcdctl(&["put", "key", "value"]);
    write_private(&lab.bastion().home().join("patch.yaml"), FAILING.as_bytes()).unwrap();
    lab.etcdops(&["run", "./patch.yaml", "--yes"]).assert_output(1, &[]);
    let run = run_id(lab.bastion());
    lab.etcdops(&["runs", "list"]).assert_output(0, &["etcdops resume"]);

    lab.etcdops(&["backup"]).expect_success();
    lab.exec("etcd-1", "systemctl stop etcd; rm -r /var/lib/etcd/default/member");
    lab.etcdops(&["recover", "--from-backup", &lab.newest_backup(), "--yes"]).expect_success();

    for command in [&["runs", "list"][..], &["runs", "show", &run]] {
        let output = lab.etcdops(command).assert_output(0, &["etcdops runs abandon"]);
        assert!(!output.contains("etcdops resume"), "{output}");
    }
    lab.etcdops(&["runs", "abandon", &run, "--yes"]).expect_success();
    assert!(lab.keys_of_voters(&["etcd-1"]).contains("key"));
}
