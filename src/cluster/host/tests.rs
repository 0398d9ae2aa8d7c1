use super::{ClusterConfig, FreezeCommands, Host};
use crate::cluster::inventory::ClusterEntry;
use crate::cluster::member::{Id, Member};

fn busy(on: &str) -> Option<String> {
    let freeze = FreezeCommands { on: on.to_owned(), off: "true".to_owned(), check: None, busy: None };
    freeze.busy_command()
}

#[test]
fn the_check_for_a_run_in_progress_is_derived_from_the_stop_command() {
    for (on, units) in [
        ("systemctl stop chef-client.timer", "for u in chef-client.timer;"),
        ("sudo /bin/systemctl --now disable cf-agent", "for u in cf-agent;"),
        ("touch /x && systemctl mask a.timer b; systemctl stop --no-block c@1", "for u in a.timer c@1;"),
    ] {
        assert!(busy(on).unwrap().starts_with(units), "{on}: {:?}", busy(on));
    }
    assert!(busy("/opt/puppetlabs/bin/puppet agent --disable etcdops").unwrap().contains("agent_catalog_run.lock"));
    // A daemon that is only disabled keeps running, and a quoted command is not split.
    for on in ["systemctl disable puppet", "sh -c 'systemctl stop x'", "agent off", "systemctl stop $(x)"] {
        assert_eq!(busy(on), None, "{on}");
    }
}

#[test]
fn the_host_of_a_member_is_found_by_the_address_in_its_url() {
    let first = Host { name: "etcd-1".to_owned(), ..Host::named("2001:db8::1") };
    let cluster = ClusterConfig { hosts: vec![first, Host::named("10.0.0.2")], ..ClusterEntry::empty("c").config };
    for (url, host) in [("https://[2001:db8::1]:2380", "etcd-1"), ("http://10.0.0.2:2380", "10.0.0.2")] {
        let peer_urls = vec![url.to_owned()];
        let member = Member { id: Id(1), name: "m".to_owned(), peer_urls, client_urls: Vec::new(), learner: false };
        assert_eq!(cluster.host_of_member(&member).map(|host| host.name.as_str()), Some(host));
    }
}
