//! The hints of `health` with the smallest inventory, while the cluster changes between one and three members.

use crate::support::lab::Lab;
use crate::support::wait_until;

const DATA: &str = "/var/lib/etcd/default";

fn put(lab: &Lab, key: &str) {
    lab.etcdctl(&["--endpoints=http://etcd-1:2379", "put", key, "v"]);
}

/// Exactly these hosts are voters, and each has the keys.
#[track_caller]
fn assert_cluster(lab: &Lab, hosts: &[&str], keys: &[&str]) {
    for host in hosts {
        let endpoint = format!("--endpoints=http://{host}:2379");
        let found = lab.etcdctl(&[&endpoint, "get", "--prefix", "", "--keys-only"]);
        assert_eq!(found.split_whitespace().collect::<Vec<_>>(), keys, "on {host}");
        let members = lab.etcdctl(&[&endpoint, "member", "list"]);
        let learner_column: Vec<&str> = members.lines().filter_map(|line| line.rsplit(", ").next()).collect();
        assert_eq!(learner_column, vec!["false"; hosts.len()], "{members}");
    }
}

fn expect_problem(lab: &Lab, code: &str) {
    wait_until(code, || lab.advice().is_some_and(|advice| advice.code == code));
}

/// Starts a learner on the spare host by hand.
fn start_learner(lab: &Lab) {
    let add = ["member", "add", "etcd-3", "--learner", "--peer-urls=http://etcd-3:2380"];
    // etcd refuses new members for five seconds after a member has connected.
    wait_until("etcd accepts the learner", || lab.try_etcdctl(&add).code == Some(0));
    lab.exec(
        "etcd-3",
        "cat >/etc/default/etcd <<'END'
ETCD_NAME=etcd-3
ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380
ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://etcd-3:2380
ETCD_ADVERTISE_CLIENT_URLS=http://etcd-3:2379
ETCD_INITIAL_CLUSTER=etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380,etcd-3=http://etcd-3:2380
ETCD_INITIAL_CLUSTER_STATE=existing
END
         systemctl enable --now etcd",
    );
}

#[test]
fn hints_repair_clusters_of_one_two_and_three_with_the_smallest_inventory() {
    let lab = Lab::up(&["--members", "2", "--spare", "1", "--inventory", "smallest"]);
    put(&lab, "a");
    wait_until("`health` has seen the healthy cluster", || lab.advice().is_none());

    // One of two members loses its data, so quorum is lost and `replace-member` cannot work.
    lab.exec("etcd-2", &format!("systemctl stop etcd; rm -r {DATA}/*"));
    expect_problem(&lab, "quorum-lost");
    lab.follow_hints();
    assert_cluster(&lab, &["etcd-1", "etcd-2"], &["a"]);

    start_learner(&lab);
    expect_problem(&lab, "learner-not-promoted");
    lab.follow_hints();
    assert_cluster(&lab, &["etcd-1", "etcd-2", "etcd-3"], &["a"]);

    // The disk of one member is rolled back.
    lab.exec("etcd-3", &format!("systemctl stop etcd; cp -a {DATA} /root/image; systemctl start etcd"));
    put(&lab, "b");
    lab.etcdctl(&["--endpoints=http://etcd-3:2379", "get", "b"]);
    let roll_back = format!("rm -r {DATA}; cp -a /root/image {DATA}; systemctl start --no-block etcd");
    lab.exec("etcd-3", &format!("systemctl kill -s KILL etcd; systemctl stop etcd; {roll_back}"));
    expect_problem(&lab, "member-data-lost");
    lab.follow_hints();
    assert_cluster(&lab, &["etcd-1", "etcd-2", "etcd-3"], &["a", "b"]);

    // The only member loses its data.
    for host in ["etcd-3", "etcd-2"] {
        lab.etcdops(&["remove-member", host, "--no-backup", "--yes"]).expect_success();
    }
    let inventory = lab.dir().join("etcdops.yaml");
    let text = std::fs::read_to_string(&inventory).unwrap();
    std::fs::write(&inventory, text.replace(", \"http://etcd-2:2379\"", "")).unwrap();
    lab.etcdops(&["backup", "--yes"]).expect_success();
    lab.exec("etcd-1", &format!("systemctl stop etcd; rm -r {DATA}/*"));
    lab.follow_hints();
    assert_cluster(&lab, &["etcd-1"], &["a", "b"]);
}
