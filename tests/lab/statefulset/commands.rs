//! The commands that work on a StatefulSet, and the refusals of the others.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::{INIT, run_shell, wait_for_problem};
use crate::support::etcd::DEFAULT_VERSION;
use crate::support::lab::StatefulSet;
use crate::support::runs::{kill_run, run_id, spawn_until_step, while_paused};
use crate::support::wait_until;
use crate::support::writer::Writer;

const DEFRAG: &str = "defrag --min-gain 0 --yes";
const MANUAL: &str = "docs/platforms/statefulsets.md";

fn read_holder(set: &StatefulSet) -> String {
    set.kubectl("get lease etcdops-db -o jsonpath={.spec.holderIdentity}")
}

#[test]
fn commands_work_with_tls_and_a_password_from_secrets() {
    let set = StatefulSet::up("https");
    for command in ["put /app/a one", "user add root:pod-root-password", "user grant-role root root", "auth enable"] {
        set.etcdctl(command).expect_success();
    }
    let as_root = |command: &str| set.etcdctl(&format!("--user root:pod-root-password {command}")).expect_success();
    set.kubectl("set env statefulset/db --from=secret/db-root --prefix=ETCD_ROOT_");
    set.etcdops(INIT).assert_output(0, &["context: lab", "secret:db-tls/tls.key", "secret:db-root/password", "3 of 3"]);
    run_shell(&set, "kubectl config use-context elsewhere").expect_success();

    set.etcdops("members").assert_output(0, &["https://db-2.db:24792"]);
    set.etcdops("logs db-1 --grep serve").assert_output(0, &["db-1", "ready to serve client requests"]);
    set.etcdops("alarms").assert_output(0, &["No active alarms"]);
    set.etcdops("top").assert_output(0, &["/app/"]);
    set.etcdops("certs --all").assert_output(0, &["==> db <==", "db-0"]);
    set.etcdops("certs --all --within 400d").assert_output(10, &["1 of 1 cluster: db"]);
    set.etcdops("config check").assert_output(0, &["db-2 etcd ok"]);
    assert!(!set.etcdops("diagnose --for 3s").assert_output(0, &["db-2"]).contains("not checked: metrics"));
    let backup = set.etcdops("backup --yes --quiet").expect_success();
    as_root("del /app/a");
    set.etcdops("history").assert_output(0, &["deleted key /app/a"]);
    set.etcdops(&format!("restore-keys --from {} --prefix /app --yes", backup.trim()))
        .assert_output(0, &["db is healthy"]);
    assert_eq!(as_root("get /app/a --print-value-only"), "one\n");
    let leader = set.json("members")["leader"].clone();
    set.etcdops("move-leader --yes").expect_success();
    assert_ne!(set.json("members")["leader"], leader);

    let pods = || set.kubectl("get pods -o 'jsonpath={..containerID}'");
    let before = pods();
    for command in ["recover", "replace-member db-1"] {
        set.etcdops(&format!("{command} --yes"))
            .assert_output(3, &[&format!("{command} --manual"), "nothing was changed"]);
    }
    set.etcdops("replace-member db-1 --manual").assert_output(3, &["not known to be in a claim", MANUAL]);
    for command in ["remove-member db-1", "backup --offline db-1", "run stop --set hosts=db-1"] {
        set.etcdops(&format!("{command} --yes")).assert_output(3, &[MANUAL, "nothing was changed"]);
    }
    assert_eq!((pods(), as_root("member list").lines().count()), (before, 3));
    run_shell(&set, "grep -rlE 'pod-root-password|PRIVATE KEY' .").assert_output(1, &[]);
    wait_until("no process is left", || set.list_children().is_empty());
}

#[test]
fn a_defragmentation_survives_a_deleted_pod_and_excludes_other_operators() {
    let set = StatefulSet::up("https");
    let (first, second) = (set.lab.bastion(), set.lab.other_bastion("second"));
    set.log_in(&second);
    let as_second = |command: &str| second.etcdops(&StatefulSet::arguments(command));
    set.etcdops(INIT).expect_success();
    as_second(INIT).expect_success();
    let writer = Writer::start(&set.lab, DEFAULT_VERSION, &StatefulSet::PORTS);
    fs::write(first.home().join("value"), "x".repeat(1 << 20)).unwrap();
    for _ in 0..20 {
        set.etcdctl("put large <value").expect_success();
    }

    let mut run = spawn_until_step(first, &StatefulSet::arguments("defrag --compact --yes"), "defragment");
    while_paused(&run, || {
        let is_forward = |line: &&String| line.starts_with("kubectl") && line.contains("port-forward");
        assert_eq!(set.list_children().iter().filter(is_forward).count(), 3);
        as_second("move-leader --yes").assert_output(3, &["is locked by run", &run_id(first)]);
        set.kubectl("delete pod db-1");
    });
    if !run.wait().unwrap().success() {
        // The run stops if the pod is not back within the time of its safety check.
        set.wait_for_members();
        set.etcdops("resume --yes").expect_success();
    }
    for member in set.json("health")["members"].as_array().unwrap() {
        assert!(member["db_size"].as_u64().unwrap() < 10 << 20, "{member}");
    }
    assert_eq!(read_holder(&set), "");

    kill_run(spawn_until_step(first, &StatefulSet::arguments(DEFRAG), "back"));
    wait_until("no process outlives a killed etcdops", || set.list_children().is_empty());
    let run = run_id(first);
    assert!(read_holder(&set).contains(&run));
    assert!(as_second("health").stdout.contains(&run));
    as_second(DEFRAG).assert_output(3, &[&run]);
    as_second(&format!("resume {run} --from db-0 --yes")).assert_output(0, &["db is healthy"]);
    assert_eq!(read_holder(&set), "");
    writer.end(&set.lab);
}

#[test]
fn broken_pods_are_explained_and_a_dead_member_is_removed() {
    let set = StatefulSet::up("http");
    set.etcdctl("put kept yes").expect_success();
    set.etcdops(INIT).expect_success();

    // The process keeps its forwards, and must open a new one for the new pod.
    let output = set.lab.bastion().home().join("watch");
    let mut watch = set.lab.bastion().etcdops_command(&StatefulSet::arguments("health --watch 1s"));
    let watch = watch.stdout(fs::File::create(&output).unwrap()).spawn().unwrap();
    let shown = || fs::read_to_string(&output).unwrap();
    wait_until("the first check", || shown().contains("3 of 3"));
    set.kubectl("cordon etcd-1");
    set.kubectl("delete pod db-2");
    wait_until("the pod is pending", || shown().contains("the pod is pending (Unschedulable"));
    set.kubectl("uncordon etcd-1");
    wait_until("the member is back", || shown().rsplit("pending").next().unwrap().contains("3 of 3"));
    kill_run(watch);

    set.lab.exec("etcd-1", "mv /srv/db/db-2 /srv/lost");
    set.kubectl("delete pod db-2");
    let problem = wait_for_problem(&set, "member-data-lost", "has already been bootstrapped").to_string();
    assert!(problem.contains("replace-member db-2 --manual"), "{problem}");
    set.etcdops("health").assert_output(10, &["2 of 3"]);
    set.etcdops("logs db-2 --grep bootstrapped").assert_output(0, &["has already been bootstrapped"]);
    set.etcdops("defrag db-2 --yes").assert_output(3, &["nothing was changed"]);

    set.etcdops("remove-member db-2 --yes").assert_output(0, &["2 of 2", "replace-member db-2 --manual"]);
    set.kubectl("scale statefulset db --replicas=2");
    set.kubectl("wait --for=delete pod/db-2 --timeout=2m");
    assert_eq!(set.etcdctl("member list").expect_success().lines().count(), 2);
    assert_eq!(set.etcdctl("get kept --print-value-only").expect_success(), "yes\n");
    assert!(!set.etcdops("health").assert_output(0, &["2 of 2"]).contains("db-2"));

    set.kubectl("cordon etcd-1");
    set.kubectl("delete pod db-1");
    let problem = wait_for_problem(&set, "quorum-lost", "pending").to_string();
    assert!(!problem.contains("--full"), "{problem}");
    for command in [DEFRAG, "backup --yes", "move-leader --yes"] {
        let refused = set.etcdops(command);
        let names = |hint: &str| refused.stderr.contains(hint);
        assert!(names("error:") && !names(" recover\n") && !names("--offline"), "{}", refused.stderr);
    }
}

#[test]
fn errors_of_kubectl_name_their_cause() {
    let set = StatefulSet::up("http");
    let home = set.lab.bastion().home();
    set.etcdops(&format!("{INIT} --context typo")).assert_output(3, &["context \"typo\" does not exist"]);
    set.etcdops(&format!("{INIT} --cacert secret:db-tls/typo")).assert_output(2, &["keys: ca.crt, tls.crt, tls.key"]);
    assert!(!home.join("db.yaml").exists());
    set.etcdops(INIT).expect_success();
    let backup = set.etcdops("backup --yes --quiet").expect_success();

    let deny = |resource: &str, verb: &str| {
        let mut rules: Vec<Value> =
            serde_json::from_str(&set.kubectl("get role etcdops -o jsonpath={.rules}")).unwrap();
        rules.retain(|rule| rule["resources"][0] != resource);
        set.kubectl(&format!("patch role etcdops --type=merge -p '{}'", json!({ "rules": rules })));
        let check = format!("kubectl -n store auth can-i {verb} {}", resource.replace('/', " --subresource="));
        wait_until("the verb is denied", || run_shell(&set, &check).code == Some(1));
    };
    deny("leases", "create");
    let leader = set.json("members")["leader"].clone();
    let refusal = set.etcdops("move-leader --yes").assert_output(3, &["cannot get resource \"leases\"", MANUAL]);
    assert!(!refusal.contains("unlock"), "{refusal}");
    assert_eq!(set.json("members")["leader"], leader);
    deny("pods/portforward", "create");
    set.etcdops("health").assert_output(3, &["pods/portforward", MANUAL]);

    run_shell(&set, "kubectl config set-credentials operator --token=expired").expect_success();
    set.etcdops("health").assert_output(3, &["log in to Kubernetes again"]);
    assert!(set.json("health --all")["clusters"][0]["newest_backup"].is_string());
    let without_kubectl =
        |command| run_shell(&set, &format!("PATH=/none {} --config db.yaml {command}", env!("CARGO_BIN_EXE_etcdops")));
    without_kubectl("health").assert_output(3, &["kubectl not found", "install kubectl"]);
    without_kubectl("backups list").assert_output(0, &[backup.trim()]);
    without_kubectl("backups verify").expect_success();
}

#[test]
fn a_lease_of_release_0_5_locks_the_cluster_until_its_run_is_abandoned() {
    let set = StatefulSet::up("http");
    set.etcdops(INIT).expect_success();
    let fixture = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/0.5.0/lease.json"));
    if let Ok(released) = std::env::var("ETCDOPS_RELEASED") {
        record_lease(&set, &released, fixture);
    }

    set.lab.put(fixture, "etcd-1", "/root/lease.json", "600");
    set.kubectl("create -f /root/lease.json");
    let holder = read_holder(&set);
    let run = holder.trim_end_matches(')').rsplit(' ').next().unwrap();

    set.etcdops(DEFRAG).assert_output(3, &[run]);
    set.etcdops(&format!("runs abandon {run} --from db-0 --yes")).expect_success();
    assert_eq!(read_holder(&set), "");
}

/// Kills a run of the released binary, and moves its Lease to `fixture`. The run names neither this machine nor its user.
fn record_lease(set: &StatefulSet, released: &str, fixture: &Path) {
    let script = format!(
        "hostname bastion; echo 0123456789abcdef0123456789abcdef >id; mount --bind id /etc/machine-id
         mount -t tmpfs none /home; cp -a . /home/ops; install {released} /home/ops/bin/etcdops; cd /home/ops
         exec env -i PATH=/home/ops/bin:/usr/bin:/bin HOME=/home/ops USER=ops etcdops --config db.yaml {DEFRAG}"
    );
    let run = set.lab.bastion().command("unshare", &["--uts", "--mount", "sh", "-ec", &script]).spawn().unwrap();
    let read = || set.kubectl("get lease etcdops-db --ignore-not-found -o json");
    wait_until("the Lease has a journal", || read().len() > 2500);
    kill_run(run);

    let mut lease: Value = serde_json::from_str(&read()).unwrap();
    lease["metadata"].as_object_mut().unwrap().retain(|key, _| key == "name" || key == "annotations");
    fs::write(fixture, format!("{lease:#}\n")).unwrap();
    set.kubectl("delete lease etcdops-db");
}
