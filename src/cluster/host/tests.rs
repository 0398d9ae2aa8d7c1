use super::{ClusterConfig, Host};
use crate::cluster::inventory::ClusterEntry;
use crate::cluster::member::{Id, Member};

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
