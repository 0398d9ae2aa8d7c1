//! The only node of a control plane is reinstalled, and the bastion is lost.

use super::bastions::{Bucket, NewBastion};
use super::{QUOTA, run_on, runs_with};
use crate::support::lab::{Finished, Lab};
use crate::support::wait_until;

const NODE: &str = "etcd-1";
const MANIFEST: &str = "/etc/kubernetes/manifests/kube-apiserver.yaml";
/// The API server's pod has this directory at another path.
const ENCRYPTION_DIR: &str = "/etc/secrets-at-rest";
const PASSWORD: &str = "only-in-the-secret";

const ENCRYPTION_CONFIG: &str = "\
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
  - resources: [secrets]
    providers:
      - secretbox: {keys: [{name: first, secret: MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=}]}
      - identity: {}";

#[test]
fn a_reinstalled_node_serves_a_secret_that_was_encrypted_at_rest() {
    let lab = Lab::up(&["--kubeadm", "--members", "1"]);
    let bucket = Bucket::set_up(&lab);
    lab.etcdops(&["settings", "set", QUOTA, "--yes"]).expect_success();
    enable_encryption(&lab);

    lab.kubectl(NODE, &["create", "secret", "generic", "database", &format!("--from-literal=password={PASSWORD}")]);
    let stored = lab.etcdctl_at(&[NODE], &["get", "/registry/secrets/default/database"]).expect_success();
    assert!(stored.contains("k8s:enc:secretbox:v1:first:") && !stored.contains(PASSWORD), "{stored}");
    let old_admin = lab.exec(NODE, "cat /etc/kubernetes/admin.conf");
    lab.etcdops(&["backup", "--yes"]).expect_success();

    reinstall_node(&lab);
    let bastion = NewBastion::replace_old(&lab, &bucket);

    bastion.init_from_bucket();
    bastion.etcdops(&["backups", "extract", "--files", "saved"]).expect_success();
    create_control_plane(&lab, &bastion);
    read_secret(&lab, "/etc/kubernetes/admin.conf").assert_output(1, &["NotFound"]);
    assert!(!runs_with(&lab, NODE, QUOTA));
    bastion.etcdops(&["recover", "--from-backup", "--yes"]).expect_success();

    lab.exec(NODE, &format!("cat >/root/old-admin.conf <<'END'\n{old_admin}\nEND"));
    assert_eq!(read_secret(&lab, "/root/old-admin.conf").expect_success(), PASSWORD);
    assert!(runs_with(&lab, NODE, QUOTA));
}

fn enable_encryption(lab: &Lab) {
    let write = format!("umask 077; mkdir {ENCRYPTION_DIR}; cat >{ENCRYPTION_DIR}/config.yaml");
    lab.exec(NODE, &format!("{write} <<'END'\n{ENCRYPTION_CONFIG}\nEND"));

    // kubelet would also run a temporary file in its own directory.
    let edit = format!(
        r"sed -e '/^    - kube-apiserver$/a\    - --encryption-provider-config=/encryption/config.yaml' \
            -e '/^    volumeMounts:$/a\    - mountPath: /encryption\n      name: encryption\n      readOnly: true' \
            -e '/^  volumes:$/a\  - hostPath:\n      path: {ENCRYPTION_DIR}\n    name: encryption' \
            {MANIFEST} >/etc/kubernetes/edited.yaml && mv /etc/kubernetes/edited.yaml {MANIFEST}"
    );
    lab.exec(NODE, &edit);
    wait_for_encryption(lab);
}

fn wait_for_encryption(lab: &Lab) {
    wait_until("the API server has the encryption configuration", || {
        lab.try_exec(NODE, "pgrep -ax kube-apiserver").stdout.contains("--encryption-provider-config")
    });
    lab.wait_for_api_server(NODE);
}

fn reinstall_node(lab: &Lab) {
    // Without access to the API server, kubeadm does not try to remove the member.
    lab.exec(NODE, "rm /etc/kubernetes/admin.conf && kubeadm reset --force");
    wait_until("the control plane has exited", || lab.try_exec(NODE, "pgrep '^(etcd$|kube-)'").code == Some(1));
    lab.exec(NODE, &format!("rm -rf /etc/kubernetes /var/lib/etcd /var/lib/etcdops {ENCRYPTION_DIR}"));
}

/// Creates an empty control plane with the keys and the API server's manifest from the extracted files.
fn create_control_plane(lab: &Lab, bastion: &NewBastion) {
    let saved = format!("saved/hosts/{NODE}");
    let home = bastion.machine.home();

    let pack = format!("tar -C {saved} -cf keys.tar ./etc/kubernetes/pki .{ENCRYPTION_DIR}");
    run_on(&bastion.machine, "sh", &["-c", &pack]).expect_success();
    lab.put(&home.join("keys.tar"), NODE, "/root/keys.tar", "600");
    lab.exec(NODE, "tar -C / --no-same-owner -xf /root/keys.tar");

    lab.exec(NODE, "kubeadm init --skip-phases=preflight,addon --config /root/kubeadm.yaml");

    lab.put(&home.join(format!("{saved}{MANIFEST}")), NODE, "/etc/kubernetes/saved.yaml", "600");
    lab.exec(NODE, &format!("mv /etc/kubernetes/saved.yaml {MANIFEST}"));
    wait_for_encryption(lab);
}

fn read_secret(lab: &Lab, kubeconfig: &str) -> Finished {
    let output = "--output=go-template={{.data.password | base64decode}}";
    lab.try_kubectl(NODE, &["--kubeconfig", kubeconfig, "get", "secret", "database", output])
}
