//! The ACL, the SELinux label and the owner of the files and directories that etcdops replaces.

use crate::support::lab::Lab;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const DATA: &str = "/var/lib/etcd/default";
const LABEL: &str = "system_u:object_r:container_file_t:s0";

fn read_attributes(lab: &Lab, paths: &str) -> [String; 3] {
    HOSTS.map(|host| lab.exec(host, &format!("getfacl -p {paths} && getfattr -n security.selinux {paths}")))
}

#[test]
fn replaced_files_and_directories_keep_their_attributes() {
    keep_attributes("debian");
}

#[test]
fn replaced_files_and_directories_keep_their_attributes_with_uutils() {
    keep_attributes("ubuntu");
}

fn keep_attributes(layout: &str) {
    let lab = Lab::up(&["--layout", layout, "--condition", "acls"]);
    lab.etcdctl_on("etcd-1", &["put", "kept", "yes"]).expect_success();
    for host in HOSTS {
        lab.exec(
            host,
            "mkdir -p /etc/systemd/system/etcd.service.d; cd /etc/systemd/system/etcd.service.d
             printf '%s\\n' [Service] 'ExecStartPre=test x${ETCD_MAX_TXN_OPS} = x' >check.conf; systemctl daemon-reload",
        );
        // etcd itself depends on the ACL.
        lab.exec(host, "cd /etc/etcd; chown root: *; setfacl -m u:etcd:r,g::-,o::- *");
        lab.exec(
            host,
            &format!("setfacl -m u:nobody:rx,d:u:nobody:rx {DATA}; setfattr -n security.selinux -v {LABEL} {DATA}"),
        );
    }
    let paths = format!("/etc/etcd/* /etc/default/etcd {DATA}");
    let before = read_attributes(&lab, &paths);
    assert!(before[0].contains("user:nobody:r--") && before[0].contains(LABEL), "{before:?}");

    let ca_key = lab.dir().join("pki/ca.key").display().to_string();
    for (command, code) in [
        (&["certs", "renew", "--ca-key", &ca_key][..], 0),
        (&["settings", "set", "snapshot-count=5000"], 0),
        (&["replace-member", "etcd-3"], 0),
        (&["recover", "--from-backup"], 0),
        // The unit does not start with this setting, so the file is rolled back.
        (&["settings", "set", "max-txn-ops=200"], 1),
    ] {
        lab.etcdops(&[command, &["--yes"]].concat()).assert_output(code, &[]);
        assert_eq!(read_attributes(&lab, &paths), before, "{command:?}");
    }

    for host in HOSTS {
        let label = lab.exec(host, &format!("getfattr --only-values -n security.selinux {DATA}/member/snap/db"));
        assert_eq!(label.trim_end_matches('\0'), LABEL);
        let value = lab.etcdctl_on(host, &["get", "kept", "--print-value-only"]).expect_success();
        assert_eq!(value, "yes\n");
    }
}

#[test]
fn a_lost_directory_of_a_dynamic_user_is_restored() {
    let lab = Lab::up(&["--members", "1", "--no-start"]);
    lab.exec(
        "etcd-1",
        "rm -r /var/lib/etcd; mkdir -p /etc/systemd/system/etcd.service.d
         printf '%s\\n' [Service] User=dynamic DynamicUser=yes StateDirectory=etcd \
           >/etc/systemd/system/etcd.service.d/user.conf
         systemctl daemon-reload; systemctl enable --now etcd",
    );
    lab.etcdctl(&["put", "kept", "yes"]);
    lab.etcdops(&["backup", "--yes"]).expect_success();
    lab.exec("etcd-1", &format!("systemctl stop etcd; rm -r {DATA}"));

    lab.etcdops(&["recover", "--from-backup", "--yes"]).expect_success();

    assert!(lab.keys_of_voters(&["etcd-1"]).contains("kept"));
}

#[test]
fn an_error_of_a_detached_script_arrives_in_any_locale() {
    let lab = Lab::up(&["--members", "1"]);
    lab.exec("etcd-1", "ln -sf bash /bin/sh; systemctl set-environment LANG=C.UTF-8; touch /srv/é");
    let runbook = "title: Write\nsteps: [{id: write, hosts: etcd-1, do: {file.write: {path: /srv/é/a/b, content: x}}}]";
    std::fs::write(lab.bastion().home().join("write.yaml"), runbook).unwrap();

    lab.etcdops(&["run", "./write.yaml", "--yes"]).assert_output(1, &["Not a directory"]);
}
