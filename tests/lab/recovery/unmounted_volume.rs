//! The volumes with the data are not mounted, and an empty cluster has started in their place.

use crate::support::lab::Lab;
use crate::support::membership::wait_until_serving;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

#[test]
fn the_advice_mounts_the_volumes_and_every_key_returns() {
    let lab = Lab::up(&["--no-start"]);
    let on_all = |script: &str| HOSTS.map(|host| lab.exec(host, script));
    on_all(
        "install -d -o etcd /srv/volume; echo '/srv/volume /var/lib/etcd none bind,nofail' >/etc/fstab
         mount /var/lib/etcd; systemctl enable --now --no-block etcd",
    );
    wait_until_serving(&lab);
    for number in 0..20 {
        lab.etcdctl(&["put", &format!("key-{number}"), "value"]);
    }
    let keys = lab.keys_of_voters(&HOSTS);
    lab.etcdops(&["backup", "--yes"]).expect_success();
    lab.etcdops(&["health"]).expect_success();

    on_all("systemctl stop etcd; umount /var/lib/etcd");
    on_all("systemctl start --no-block etcd");
    wait_until_serving(&lab);

    let mount = "stop etcd and run `mount /var/lib/etcd`";
    for bastion in [lab.bastion(), &lab.other_bastion("colleague")] {
        let advice = ["The data is probably on the unmounted volume", mount, "Then run: etcdops recover"];
        let screen = bastion.etcdops(&["health"]).assert_output(10, &advice);
        assert!(!screen.contains("move the data"), "{screen}");

        let menu = bastion.etcdops(&["recover"]);
        let screen = menu.assert_output(menu.code.unwrap(), &advice);
        assert!(menu.code != Some(0) && !screen.contains("nothing to recover"), "{screen}");
    }
    let menu = lab.etcdops(&["recover"]).assert_output(3, &["is not mounted", mount]);
    assert!(!menu.contains("no backup") && !menu.contains("(recommended)"), "{menu}");
    for method in ["--from-backup", "--full"] {
        lab.etcdops(&["recover", method, "--yes"]).assert_output(3, &["mount /var/lib/etcd"]);
    }

    on_all("systemctl stop etcd");
    lab.etcdops(&["start", "etcd-1", "etcd-2", "etcd-3", "--yes"]).assert_output(3, &["is not mounted"]);
    on_all("mount /var/lib/etcd");
    lab.etcdops(&["recover", "--full", "--yes"]).expect_success();
    assert_eq!(lab.keys_of_voters(&HOSTS), keys);
}
