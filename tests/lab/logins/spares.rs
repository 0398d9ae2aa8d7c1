//! A spare host prompts only if the command needs it.

use super::{HEALTH, HOSTS, edit_file, read_invocation, tunnel_etcd_through_ssh};
use crate::support::lab::Lab;
use crate::support::wait_until;

const SPARES: [&str; 2] = ["etcd-4", "etcd-5"];
/// Three codes and the sudo password.
const FOR_MEMBERS: usize = 4;
const FOR_ALL: usize = FOR_MEMBERS + SPARES.len();

/// The lab's conditions apply only to members, so the spare hosts are former members.
fn start_lab_with_spares() -> Lab {
    let lab = Lab::up(&["--members", "5", "--condition", "ssh-code", "--condition", "sudo-password"]);
    for host in SPARES {
        let members = lab.etcdctl_at(&HOSTS, &["member", "list"]).expect_success();
        let row = members.lines().find(|row| row.contains(&format!(", {host},"))).unwrap();
        let remove = ["member", "remove", row.split(',').next().unwrap()];
        wait_until("the member is removed", || lab.etcdctl_at(&HOSTS, &remove).code == Some(0));
        lab.exec(host, "systemctl disable --now etcd; rm -r /var/lib/etcd/default");
    }

    edit_file(&lab, "etcdops.yaml", |text| {
        let access: Vec<&str> =
            text.lines().filter(|line| line.starts_with("    tls:") || line.starts_with("    ssh:")).collect();
        format!(
            "clusters:
  lab:
    endpoints: [https://etcd-1:2379, https://etcd-2:2379, https://etcd-3:2379]
{}
    hosts:
      etcd-4: {{peer_url: 'https://10.77.0.14:2380', client_url: 'https://10.77.0.14:2379'}}
      etcd-5: {{peer_url: 'https://10.77.0.15:2380'}}
",
            access.join("\n")
        )
    });
    lab
}

#[test]
fn a_spare_host_prompts_only_if_the_command_needs_it() {
    let lab = start_lab_with_spares();

    skip_spares_of_a_healthy_cluster(&lab);
    ask_for_named_spares(&lab);
    ask_while_a_member_is_down(&lab);
    ask_for_a_spare_that_has_got_a_member(&lab);
}

fn skip_spares_of_a_healthy_cluster(lab: &Lab) {
    let mut operator = lab.attend(HEALTH);
    operator.answer_until("3 of 3");
    let hosts: Vec<&str> = operator.questions.iter().map(|question| &question[..6]).collect();
    assert_eq!(hosts[..3], HOSTS, "{:#?}", operator.questions);
    operator.finish(0, FOR_MEMBERS);

    let output = lab.attend("config check --timeout 60s").finish(0, FOR_MEMBERS);
    assert!(output.contains("etcd-4 shell warning not checked"), "{output}");
    assert!(!lab.attend("logs --grep nothing --timeout 60s").finish(0, FOR_MEMBERS).contains("etcd-4"));
    for command in ["settings --timeout 60s", "runs list"] {
        lab.attend(command).finish(0, FOR_MEMBERS);
    }

    let before = read_invocation(lab, "etcd-2");
    lab.attend("restart etcd-2 --yes").finish(0, FOR_MEMBERS);
    assert_ne!(read_invocation(lab, "etcd-2"), before);

    tunnel_etcd_through_ssh(lab);
    assert!(lab.attend(HEALTH).finish(0, FOR_MEMBERS).contains("3 of 3"));
    edit_file(lab, "etcdops.yaml", |text| text.replace("    api: ssh\n", ""));

    for counts in SPARES.map(|host| lab.login_counts(host)) {
        assert_eq!((counts.ssh_accepted, counts.ssh_failed), (0, 0));
    }
}

fn ask_for_named_spares(lab: &Lab) {
    let output = lab.attend("config check --spares --timeout 60s").finish(0, FOR_ALL);
    assert!(output.contains("etcd-4 shell ok"), "{output}");
    lab.attend("logs etcd-5 --timeout 60s").finish(0, 2);
}

fn ask_while_a_member_is_down(lab: &Lab) {
    lab.exec("etcd-3", "systemctl stop etcd");
    lab.attend(HEALTH).finish(10, FOR_ALL);
    lab.exec("etcd-3", "systemctl start etcd");
    lab.keys_of_voters(&HOSTS);
}

fn ask_for_a_spare_that_has_got_a_member(lab: &Lab) {
    let colleague = lab.other_bastion("colleague");
    lab.attend_on(&colleague, "add-member etcd-4 --no-backup --yes").finish(0, FOR_MEMBERS + 1);

    let output = lab.attend("settings --all --timeout 60s").finish(0, FOR_ALL);
    assert!(output.contains("etcd-4") && !output.contains("not checked"), "{output}");
}
