//! The procedures that `--manual` prints for a StatefulSet, run as they are printed.

use std::fs;

use serde_json::Value;

use super::{INIT, run_shell, wait_for_problem};
use crate::support::lab::{Finished, StatefulSet};
use crate::support::wait_until;

const ROOT: &str = "--user root:pod-root-password";

/// Answers the prompts of etcdops with `--yes`.
fn confirm(step: &str) -> String {
    let commands = ["remove-member", "run join-pod", "promote-member", "restore-keys"];
    let with_yes = |step: String, command| step.replace(&format!("yaml {command} "), &format!("yaml {command} --yes "));
    commands.iter().fold(step.to_owned(), with_yes)
}

/// The steps of a procedure, each with its comment.
fn list_steps(procedure: &str) -> Vec<&str> {
    procedure.split("\n\n").skip(1).collect()
}

/// Runs commands in a new shell of an administrator.
fn run_step(set: &StatefulSet, step: &str) -> Finished {
    set.kubectl("create clusterrolebinding admin --clusterrole=cluster-admin --serviceaccount=store:operator");
    let ended = run_shell(set, &confirm(step));
    println!("$ {step}\n{}{}", ended.stdout, ended.stderr);
    set.kubectl("delete clusterrolebinding admin");
    ended
}

/// Runs each step in its own shell, and requires that it succeeds.
fn follow(set: &StatefulSet, procedure: &str) {
    for step in list_steps(procedure) {
        run_step(set, step).expect_success();
    }
    assert!(!has_record(set));
}

/// Prints the procedure again after each step, as if the terminal had been closed. Returns the steps that ran.
fn follow_with_reprints(set: &StatefulSet, command: &str) -> String {
    let mut done = Vec::new();
    while done.is_empty() || has_record(set) {
        let procedure = wait_for_procedure(set, command);
        let step = list_steps(&procedure)[0];
        run_step(set, step).expect_success();
        done.push(step.to_owned());
        assert!(done.len() < 8, "{done:#?}");
    }
    done.join("\n")
}

/// Runs a step up to and including its command with this text.
fn interrupt(set: &StatefulSet, step: &str, last: &str) {
    let commands: Vec<&str> = step.split(" &&\n").collect();
    let end = commands.iter().position(|command| command.lines().last().unwrap().contains(last)).expect(step);
    run_step(set, &commands[..=end].join(" &&\n")).expect_success();
}

fn has_record(set: &StatefulSet) -> bool {
    set.kubectl("get statefulset db -o jsonpath={.metadata.annotations}").contains("etcdops/")
}

fn read_spec(set: &StatefulSet) -> String {
    set.kubectl("get statefulset db -o jsonpath={.spec}")
}

/// Deletes the volume of a pod, and then the pod.
fn lose_volume(set: &StatefulSet, pod: &str) {
    let volume = read_volume(set, pod);
    set.kubectl(&format!("delete pv {volume} --wait=false"));
    set.kubectl(&format!(r#"patch pv {volume} -p '{{"metadata":{{"finalizers":null}}}}'"#));
    set.kubectl(&format!("wait --for=jsonpath={{.status.phase}}=Lost pvc/data-{pod} --timeout=2m"));
    set.kubectl(&format!("delete pod {pod}"));
}

fn read_volume(set: &StatefulSet, pod: &str) -> String {
    set.kubectl(&format!("get pvc data-{pod} -o jsonpath={{.spec.volumeName}}"))
}

fn assert_volume_is_kept(set: &StatefulSet, volume: &str) {
    let state = set
        .kubectl(&format!("get pv {volume} -o 'jsonpath={{.spec.persistentVolumeReclaimPolicy}} {{.status.phase}}'"));
    assert_eq!(state, "Retain Released", "{volume}");
    set.lab.exec("etcd-1", &format!("test -d /srv/{volume}"));
}

fn empty_pods(set: &StatefulSet, pods: &[&str]) {
    for pod in pods {
        set.lab.exec("etcd-1", &format!("mv /srv/{0}/{pod} /srv/{0}/lost", read_volume(set, pod)));
    }
    set.kubectl(&format!("delete pod {}", pods.join(" ")));
}

/// Returns the procedure, once the states of the pods allow one.
fn wait_for_procedure(set: &StatefulSet, command: &str) -> String {
    let mut procedure = String::new();
    wait_until("the procedure is printed", || {
        procedure = set.etcdops(command).stdout;
        !procedure.is_empty()
    });
    procedure
}

fn wait_until_healthy(set: &StatefulSet) {
    wait_until("all members are healthy", || {
        let health = set.json("health");
        health["verdict"] == "healthy" && health["quorum"]["healthy"] == 3
    });
}

fn member_id(set: &StatefulSet, pod: &str) -> String {
    let members = set.json("members");
    let member = members["members"].as_array().unwrap().iter().find(|member| member["name"] == pod).unwrap();
    member["id"].as_str().unwrap().to_owned()
}

#[test]
fn a_pod_that_lost_its_data_is_replaced() {
    let set = StatefulSet::up_with_claims("https");
    for command in ["put kept yes", "user add root:pod-root-password", "user grant-role root root", "auth enable"] {
        set.etcdctl(command).expect_success();
    }
    set.etcdops(&format!("{INIT} --user root --password-file secret:db-root/password")).expect_success();
    let (old_id, old_volume) = (member_id(&set, "db-2"), read_volume(&set, "db-2"));
    let read_spec = || read_spec(&set);
    let read_others = || set.kubectl("get pods db-0 db-1 -o 'jsonpath={..containerID}'");
    let (spec, others) = (read_spec(), read_others());

    empty_pods(&set, &["db-2"]);
    let problem = wait_for_problem(&set, "member-data-lost", "has already been bootstrapped").to_string();
    assert!(problem.contains("replace-member db-2 --manual"), "{problem}");
    set.etcdops("replace-member db-2 --yes").assert_output(3, &["replace-member db-2 --manual"]);
    set.etcdops("replace-member db-1 --manual").assert_output(3, &["quorum"]);
    set.etcdops("recover --manual").assert_output(3, &["it has quorum"]);

    let procedure = wait_for_procedure(&set, "replace-member db-2 --manual");
    for part in ["--context lab -n store", &format!("remove-member {old_id}"), "delete pvc data-db-2"] {
        assert!(procedure.contains(part), "{part}");
    }
    assert_eq!((read_spec(), read_volume(&set, "db-2")), (spec.clone(), old_volume.clone()));

    // In a shell with another kubeconfig, the commands name the pinned one.
    let elsewhere =
        run_shell(&set, "KUBECONFIG=other etcdops --config db.yaml replace-member db-2 --manual").expect_success();
    assert!(elsewhere.contains("/.kube/config kubectl --context lab") && !procedure.contains("KUBECONFIG"));

    // The printed commands must not depend on the current context.
    run_shell(&set, "kubectl config use-context elsewhere").expect_success();
    follow(&set, &procedure);
    wait_until("the pod has the original template again", || {
        let pods: Value = serde_json::from_str(&set.kubectl("get statefulset db -o jsonpath={.status}")).unwrap();
        pods["updatedReplicas"] == 3 && pods["readyReplicas"] == 3
    });
    wait_until_healthy(&set);

    // A repeated step must not delete the claim of the new member.
    assert_ne!(run_step(&set, list_steps(&procedure)[1]).code, Some(0));
    assert_eq!(set.kubectl("get pvc -o 'jsonpath={..deletionTimestamp}'"), "");

    assert_ne!(member_id(&set, "db-2"), old_id);
    assert_eq!((read_spec(), read_others()), (spec, others));
    assert_volume_is_kept(&set, &old_volume);
    assert_eq!(set.etcdctl(&format!("{ROOT} get kept --print-value-only")).expect_success(), "yes\n");
}

#[test]
fn removed_and_running_members_are_replaced() {
    let set = StatefulSet::up_with_claims("http");
    set.etcdctl("put kept yes").expect_success();
    set.etcdops(INIT).expect_success();
    for id in ["db-2", "db-1"].map(|pod| member_id(&set, pod)) {
        wait_until("the member is removed", || set.etcdctl(&format!("member remove {id}")).code == Some(0));
    }

    wait_until("the last member serves", || set.json("health")["verdict"] == "degraded");

    // A first check has no record of the earlier size.
    fs::remove_dir_all(set.lab.bastion().home().join(".local/state/etcdops/clusters")).unwrap();
    let health = set.etcdops("health").assert_output(10, &["degraded", "3 replicas"]);
    // The hint names the pod that has first logged its removal.
    assert!(["db-1", "db-2"].iter().any(|pod| health.contains(&format!("replace-member {pod} --manual"))), "{health}");
    assert!(!health.contains("remove-member"), "{health}");
    set.etcdops("health --all").assert_output(10, &["degraded"]);
    wait_for_problem(&set, "member-removed", "db-2");

    for pod in ["db-1", "db-2"] {
        let old_volume = read_volume(&set, pod);
        follow(&set, &wait_for_procedure(&set, &format!("replace-member {pod} --manual")));
        assert_volume_is_kept(&set, &old_volume);
    }
    wait_until_healthy(&set);

    let old_id = member_id(&set, "db-0");
    set.etcdops("remove-member db-0 --yes").assert_output(3, &["db-0 is running", "replace-member db-0 --manual"]);
    follow(&set, &wait_for_procedure(&set, "replace-member db-0 --manual"));
    wait_until_healthy(&set);
    assert_ne!(member_id(&set, "db-0"), old_id);
    assert_eq!(set.etcdctl("get kept --print-value-only").expect_success(), "yes\n");
}

#[test]
fn a_lost_quorum_is_recovered_from_the_survivor() {
    let set = StatefulSet::up_with_claims("http");
    set.etcdctl("put early yes").expect_success();
    set.etcdops(INIT).expect_success();
    let good = set.etcdops("backup --yes --quiet").expect_success();
    set.etcdctl("put late yes").expect_success();
    let volumes = ["db-0", "db-1", "db-2"].map(|pod| read_volume(&set, pod));

    empty_pods(&set, &["db-1", "db-2"]);
    let problem = wait_for_problem(&set, "quorum-lost", "recover").to_string();
    assert!(problem.contains("recover --manual") && !problem.contains("--full"), "{problem}");
    set.etcdops("recover --yes").assert_output(3, &["recover --manual"]);
    set.etcdops("recover --full --manual").assert_output(3, &["with these flags"]);
    let from_backup = wait_for_procedure(&set, "recover --from-backup --manual");
    assert!(from_backup.contains(&format!("restore-keys --from {}", good.trim())), "{from_backup}");

    let procedure = wait_for_procedure(&set, "recover --manual");
    assert!(procedure.contains("# 1. Save the data of db-0") && procedure.contains("Not restored: users"));
    follow(&set, &procedure);

    wait_until_healthy(&set);
    assert_eq!(set.etcdctl("get '' --prefix").expect_success(), "early\nyes\nlate\nyes\n");
    for volume in &volumes {
        assert_volume_is_kept(&set, volume);
    }

    // Once quorum is back, the same commands must change nothing.
    let volume = read_volume(&set, "db-0");
    for step in &list_steps(&procedure)[..4] {
        assert_ne!(run_step(&set, step).code, Some(0));
    }
    assert!(!has_record(&set));
    assert_eq!(set.kubectl("get pvc -o 'jsonpath={..deletionTimestamp}'"), "");
    assert_eq!(read_volume(&set, "db-0"), volume);
}

#[test]
fn recovery_with_authentication_copies_the_database_from_the_claim() {
    let set = StatefulSet::up_with_claims("http");
    for command in ["put late yes", "user add root:pod-root-password", "user grant-role root root", "auth enable"] {
        set.etcdctl(command).expect_success();
    }
    set.etcdops(&format!("{INIT} --user root --password-file secret:db-root/password")).expect_success();
    let volume = read_volume(&set, "db-0");
    set.kubectl(
        r#"patch statefulset db -p '{"spec":{"persistentVolumeClaimRetentionPolicy":{"whenScaled":"Delete"}}}'"#,
    );

    empty_pods(&set, &["db-1", "db-2"]);
    wait_for_problem(&set, "quorum-lost", "recover");
    set.etcdops("backup --yes").assert_output(3, &["nothing was changed"]);
    let procedure = wait_for_procedure(&set, "recover --manual");
    let steps = list_steps(&procedure);
    run_step(&set, steps[0]).expect_success();
    run_step(&set, steps[1]).expect_success();
    interrupt(&set, steps[2], "--for=condition=Ready");
    assert!(follow_with_reprints(&set, "recover --manual").contains("Save the database of db-0"));
    assert!(read_spec(&set).contains(r#""whenScaled":"Delete""#));

    wait_until_healthy(&set);
    assert_eq!(set.etcdctl("get late --print-value-only").expect_success(), "yes\n");
    assert_volume_is_kept(&set, &volume);
    run_shell(&set, "ls ./*.db").assert_output(2, &[]);
}

#[test]
fn reprinted_procedure_replaces_a_lost_and_a_pending_claim() {
    let set = StatefulSet::up_with_claims("http");
    set.etcdctl("put kept yes").expect_success();
    set.etcdops(INIT).expect_success();
    let spec = read_spec(&set);

    lose_volume(&set, "db-2");
    let command = "replace-member db-2 --manual";
    let procedure = wait_for_procedure(&set, command);
    run_step(&set, list_steps(&procedure)[0]).expect_success();
    interrupt(&set, list_steps(&procedure)[1], "remove-member");
    let done = follow_with_reprints(&set, command);
    assert!(!done.contains("remove-member") && done.contains("Revert the patch"), "{done}");
    wait_until("the rollout is over", || {
        set.kubectl("get statefulset db -o jsonpath={.status.updatedReplicas}") == "3"
    });
    wait_until_healthy(&set);

    // No volume is available for the new claim of db-1.
    let resize = |size: &str| {
        let available = "get pv -o 'jsonpath={.items[?(@.status.phase==\"Available\")].metadata.name}'";
        let patch = format!(r#"{{"spec":{{"capacity":{{"storage":"{size}"}}}}}}"#);
        set.kubectl(&format!("patch pv {} -p '{patch}'", set.kubectl(available)));
    };
    resize("1Mi");
    set.kubectl("delete pvc data-db-1 --wait=false");
    set.kubectl("delete pod db-1");
    let read_phase = || set.kubectl("get pvc data-db-1 --ignore-not-found -o jsonpath={.status.phase}");
    wait_until("the claim is pending", || read_phase() == "Pending");

    let command = "replace-member db-1 --manual";
    for step in &list_steps(&wait_for_procedure(&set, command))[..2] {
        run_step(&set, step).expect_success();
    }
    resize("1Gi");
    assert!(!follow_with_reprints(&set, command).contains("delete pvc"));

    wait_until_healthy(&set);
    assert_eq!(read_spec(&set), spec);
    assert_eq!(set.etcdctl("get kept --print-value-only").expect_success(), "yes\n");
}

#[test]
fn reprinted_procedure_finishes_a_recovery_with_a_lost_claim() {
    let set = StatefulSet::up_with_claims("http");
    set.etcdctl("put kept yes").expect_success();
    set.etcdops(INIT).expect_success();
    let (spec, volume) = (read_spec(&set), read_volume(&set, "db-0"));

    // Quorum is lost during a replacement, which has suspended the updates.
    lose_volume(&set, "db-2");
    run_step(&set, list_steps(&wait_for_procedure(&set, "replace-member db-2 --manual"))[0]).expect_success();
    lose_volume(&set, "db-1");
    wait_for_problem(&set, "quorum-lost", "recover");

    let procedure = wait_for_procedure(&set, "recover --manual");
    run_step(&set, list_steps(&procedure)[0]).expect_success();
    interrupt(&set, list_steps(&procedure)[1], "--replicas=0");
    set.etcdops("replace-member db-2 --manual").assert_output(3, &["a recovery is unfinished"]);
    assert!(set.json("health")["problems"].to_string().contains("recover --manual"));
    let done = follow_with_reprints(&set, "recover --manual");

    assert!(!done.contains("Save the data"), "{done}");
    wait_until_healthy(&set);
    assert_eq!(set.etcdctl("get kept --print-value-only").expect_success(), "yes\n");
    assert_volume_is_kept(&set, &volume);
    let read_strategy = |spec: &str| serde_json::from_str::<Value>(spec).unwrap()["updateStrategy"].clone();
    assert_eq!(read_strategy(&read_spec(&set)), read_strategy(&spec));
}

#[test]
fn pods_with_an_empty_dir_are_replaced_and_recovered() {
    let set = StatefulSet::up_with_empty_dirs("http");
    set.etcdctl("put kept yes").expect_success();
    set.etcdops(INIT).expect_success();

    set.kubectl("delete pod db-2");
    wait_for_problem(&set, "member-data-lost", "db-2");
    let procedure = wait_for_procedure(&set, "replace-member db-2 --manual");
    assert!(procedure.contains("stays on OnDelete"), "{procedure}");
    follow(&set, &procedure);

    // The controller has seen the last change, and has nothing to roll out.
    let read = |path: &str| set.kubectl(&format!("get statefulset db -o jsonpath={{{path}}}"));
    wait_until("the controller is done", || read(".status.observedGeneration") == read(".metadata.generation"));
    assert_eq!(read(".spec.updateStrategy.type"), "OnDelete");
    assert!(!read_spec(&set).contains("existing"));
    wait_until_healthy(&set);

    // An older file is the source, and the survivor is saved all the same.
    let file = set.lab.bastion().home().join("saved.db").display().to_string();
    let backup = set.etcdops("backup --yes --quiet").expect_success();
    fs::copy(set.json(&format!("backups show {}", backup.trim()))["path"].as_str().unwrap(), file).unwrap();
    set.etcdctl("put late yes").expect_success();
    set.kubectl("delete pod db-0 db-1");
    wait_for_problem(&set, "quorum-lost", "recover");

    let procedure = wait_for_procedure(&set, "recover --from-backup ./saved.db --manual");
    follow(&set, &procedure);

    wait_until_healthy(&set);
    assert_eq!(set.etcdctl("get '' --prefix").expect_success(), "kept\nyes\n");
    set.etcdops("backups list").assert_output(0, &["POSSIBLY BEHIND"]);
}

#[test]
fn procedure_warns_of_owners_and_start_scripts() {
    let set = StatefulSet::up_with_claims("http");
    set.etcdops(INIT).expect_success();
    set.kubectl(r#"patch statefulset db -p '{"spec":{"updateStrategy":{"type":"OnDelete","rollingUpdate":null}}}'"#);
    let print = || wait_for_procedure(&set, "replace-member db-2 --manual").replace("\n#  ", "");

    set.kubectl("create configmap owner");
    let uid = set.kubectl("get configmap owner -o jsonpath={.metadata.uid}");
    let owner = format!(r#"[{{"apiVersion":"v1","kind":"ConfigMap","name":"owner","uid":"{uid}"}}]"#);
    set.kubectl(&format!(r#"patch statefulset db -p '{{"metadata":{{"ownerReferences":{owner}}}}}'"#));
    set.kubectl("set env statefulset/db ETCD_ON_K8S=yes ETCD_DISASTER_RECOVERY=yes");
    let procedure = print();
    for part in ["owned by ConfigMap owner", "Bitnami's start script", "ETCD_DISASTER_RECOVERY", "remove-member"] {
        assert!(procedure.contains(part), "{part}");
    }
    let adds_member = |line: &str| line.contains("peer_url=") && !line.contains("--plan");
    assert!(!procedure.lines().any(adds_member));

    let script = r#"[{"name":"rejoin","image":"any","args":["etcdctl member remove a; etcdctl member add a"]}]"#;
    set.kubectl(&format!(
        r#"patch statefulset db -p '{{"spec":{{"template":{{"spec":{{"initContainers":{script}}}}}}}}}'"#
    ));
    let procedure = print();
    assert!(procedure.contains("script of container rejoin") && !procedure.contains("remove-member"));
}

#[test]
fn a_procedure_of_release_0_7_is_continued() {
    const REPLACE: &str = "replace-member db-2 --manual";
    let fixture = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/0.7.0/procedure.json");
    let set = StatefulSet::up_with_claims("http");
    set.etcdctl("put kept yes").expect_success();
    set.etcdops(INIT).expect_success();
    let old_id = member_id(&set, "db-2");

    if let Ok(released) = std::env::var("ETCDOPS_RELEASED") {
        let procedure = run_shell(&set, &format!("{released} --config db.yaml {REPLACE}")).expect_success();
        run_step(&set, list_steps(&procedure)[0]).expect_success();

        let annotations = set.kubectl("get statefulset db -o jsonpath={.metadata.annotations}");
        let mut annotations: Value = serde_json::from_str(&annotations).unwrap();
        annotations.as_object_mut().unwrap().retain(|key, _| key.starts_with("etcdops/"));
        fs::write(fixture, format!("{:#}\n", serde_json::json!({"metadata": {"annotations": annotations}}))).unwrap();
        return;
    }

    // The first step has recorded the procedure, and has removed the member.
    set.lab.put(fixture.as_ref(), "etcd-1", "/root/procedure.json", "600");
    set.kubectl("patch statefulset db --type=merge --patch-file /root/procedure.json");
    wait_until("the member is removed", || set.etcdctl(&format!("member remove {old_id}")).code == Some(0));

    let done = follow_with_reprints(&set, REPLACE);
    assert!(!done.contains("remove-member"), "{done}");
    wait_until_healthy(&set);
    assert_ne!(member_id(&set, "db-2"), old_id);
    assert_eq!(set.etcdctl("get kept --print-value-only").expect_success(), "yes\n");
}
