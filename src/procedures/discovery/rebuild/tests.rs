use super::*;
use crate::base::yaml::SourceFile;
use crate::cluster::inventory::Inventory;
use crate::cluster::member::Id;

fn member(number: u64) -> Member {
    Member {
        id: Id(number),
        name: format!("etcd-{number}"),
        peer_urls: vec![format!("https://10.0.0.{number}:2380")],
        client_urls: vec![format!("https://10.0.0.{number}:2379")],
        learner: false,
    }
}

fn describe(entry: &str) -> ClusterDescription {
    let source = SourceFile::new("/old/etcdops.yaml", format!("clusters:\n  c:\n{entry}"));
    let inventory = Inventory::load(&source).unwrap().clusters.remove(0).config;
    ClusterDescription { inventory, ..ClusterDescription::default() }
}

fn draft(description: &ClusterDescription, spares: &[String]) -> ClusterDraft {
    let mut draft = ClusterDraft { name: "c".to_owned(), ..ClusterDraft::default() };
    let members = [member(1), member(2)];
    Rebuild { description, members: &members, spares, backups: &BackupKeys::default() }.complete(&mut draft);
    draft
}

const ENTRY: &str = "    endpoints: [https://10.0.0.1:2379]
    ssh: {user: ops, config: ssh_config}
    data_dir: /srv/etcd
    freeze: {on: a, off: b}
    hosts:
      etcd-1: {ssh: {local: true}}
      etcd-2: {ssh: two.example.org, service: {unit: main}}
";

#[test]
fn shared_values_go_to_the_cluster_and_commands_are_left_out() {
    let expected = "  c:
    endpoints: [https://10.0.0.1:2379]
    ssh: {user: ops}
    data_dir: /srv/etcd
    # Not taken from the backup, so add them if needed: freeze, ssh.config,
    # ssh.local
    hosts:
      etcd-1: {peer_url: https://10.0.0.1:2380, client_url: https://10.0.0.1:2379}
      etcd-2: {ssh: two.example.org, peer_url: https://10.0.0.2:2380, client_url: https://10.0.0.2:2379, service: {unit: main}}
      new: {peer_url: https://new:2380, client_url: https://new:2379}
";
    assert_eq!(draft(&describe(ENTRY), &["new".to_owned()]).text(), expected);
}

#[test]
fn invalid_values_are_left_out() {
    let mut description = describe(ENTRY);
    description.inventory.auth.user = Some("root\ntools: /evil".to_owned());
    description.preferences.ignored = vec!["evil".to_owned()];
    let host = &mut description.inventory.hosts[1];
    host.data_dir = Some("/srv/../evil".to_owned());
    host.service.unit = "a;evil".to_owned();
    host.shell = Shell::Ssh {
        destination: "-oProxyCommand=evil".to_owned(),
        user: Some("(evil)".to_owned()),
        port: Some(0),
        config: None,
    };

    let draft = draft(&description, &[]);
    assert!(!draft.text().contains("evil"), "{}", draft.text());
    assert_eq!(draft.cluster().unwrap().hosts[1].shell, crate::cluster::host::Host::named("etcd-2").shell);
}

#[test]
fn without_a_description_the_hosts_are_those_of_the_members() {
    let cluster = draft(&describe_from_members(&[member(1), member(2)]), &[]).cluster().unwrap();
    assert_eq!(cluster.endpoints, ["https://10.0.0.1:2379", "https://10.0.0.2:2379"]);
    assert_eq!(cluster.host("etcd-2").unwrap().peer_url.as_deref(), Some("https://10.0.0.2:2380"));
}
