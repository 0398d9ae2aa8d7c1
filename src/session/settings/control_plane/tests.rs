use std::os::unix::fs::{PermissionsExt, symlink};

use super::super::tests::Fixture;
use super::*;
use crate::etcd_files::bolt::Writer;
use crate::session::failure::NoCluster;

const MANIFEST: &str = "etc/kubernetes/manifests/etcd.yaml";
const HEALTHCHECK: &str = "etc/kubernetes/pki/etcd/healthcheck-client";

fn certificate(until: i32) -> String {
    let mut params = rcgen::CertificateParams::default();
    params.not_after = rcgen::date_time_ymd(until, 1, 1);
    params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem()
}

fn manifest_text(fixture: &Fixture, advertised: &str) -> String {
    let root = fixture.process_env.root.display();
    format!(
        "spec:
  containers:
  - command:
    - etcd
    - --name=cp-2
    - --data-dir={root}/var/lib/etcd
    - --advertise-client-urls=https://{advertised}:2379
    - --listen-client-urls=https://127.0.0.1:2379,https://127.0.0.12:2379
    - --initial-advertise-peer-urls=https://{advertised}:2380
    - --initial-cluster=cp-1=https://127.0.0.11:2380,cp-2=https://{advertised}:2380
    - --trusted-ca-file={root}/etc/kubernetes/pki/etcd/ca.crt
"
    )
}

/// The second node of a control plane.
fn node(inventory: &str) -> Fixture {
    let fixture = Fixture::new(inventory);
    fixture.write(MANIFEST, &manifest_text(&fixture, "127.0.0.12"));
    fixture.write("etc/kubernetes/manifests/kube-apiserver.yaml", "spec: {containers: [{command: [kube-apiserver]}]}");
    for stem in [HEALTHCHECK, "etc/kubernetes/pki/apiserver-etcd-client"] {
        fixture.write(&format!("{stem}.crt"), &certificate(2200));
        fixture.write(&format!("{stem}.key"), "key");
    }
    fixture
}

fn write_database(fixture: &Fixture, numbers: &[u8]) {
    let path = fixture.write("var/lib/etcd/member/snap/db", "");
    let mut writer = Writer::new(File::options().read(true).write(true).open(path).unwrap()).unwrap();
    writer.put(b"any", b"").unwrap();
    writer.end_bucket(b"key").unwrap();
    for number in numbers {
        let member = format!(r#"{{"id":{number},"name":"cp-{number}","peerURLs":["https://127.0.0.1{number}:2380"]}}"#);
        writer.put(&[*number], member.as_bytes()).unwrap();
    }
    writer.end_bucket(b"members").unwrap();
    writer.put(b"consistent_index", &7_u64.to_be_bytes()).unwrap();
    writer.end_bucket(b"meta").unwrap();
    writer.finish().unwrap();
}

fn find_cluster(fixture: &Fixture, remembered: &[Member]) -> ClusterEntry {
    find(&fixture.process_env.root, remembered).unwrap().unwrap()
}

fn member(number: u64) -> Member {
    let peer_urls = vec![format!("https://127.0.0.1{number}:2380")];
    Member { id: Id(number), name: format!("cp-{number}"), peer_urls, client_urls: Vec::new(), learner: false }
}

#[test]
fn a_node_needs_no_inventory_and_no_ssh_to_itself() {
    let fixture = node("");
    write_database(&fixture, &[1, 2, 3]);
    for argv in [&[][..], &["--cluster", NAME]] {
        let settings = fixture.resolve(argv).unwrap();
        let cluster = &settings.cluster;
        assert_eq!((cluster.name.as_str(), settings.file.as_ref(), settings.knows_hosts), (NAME, None, true));
        assert_eq!(
            cluster.endpoints,
            ["https://127.0.0.12:2379", "https://127.0.0.11:2379", "https://127.0.0.13:2379"]
        );
        assert_eq!(cluster.host("cp-2").unwrap().shell, Shell::Local);
        let other = &cluster.host("cp-3").unwrap().shell;
        assert!(matches!(other, Shell::Ssh { destination, .. } if destination == "127.0.0.13"), "{other:?}");
        assert!(cluster.tls.key.as_ref().unwrap().ends_with("etcd/healthcheck-client.key"));
    }
}

#[test]
fn every_explicit_source_and_a_playground_take_precedence() {
    let name = |fixture: Fixture, argv: &[&str]| fixture.resolve(argv).unwrap().cluster.name;
    assert_eq!(name(node("clusters: {prod: {endpoints: [https://p1:2379]}}"), &[]), "prod");
    assert_eq!(name(node(""), &["--endpoints", "https://127.0.0.12:2379"]), "127.0.0.12");
    assert_eq!(name(node("").with(&[("ETCDCTL_ENDPOINTS", "https://p1:2379")]), &[]), "p1");
    let with_playground = || {
        let fixture = node("");
        fixture.write("playground/inventory.yaml", "clusters: {playground: {endpoints: [http://127.0.0.1:1]}}");
        fixture
    };
    assert_eq!(name(with_playground(), &[]), "playground");
    assert_eq!(name(with_playground(), &["--cluster", NAME]), NAME);
    let tls = node("").resolve(&["--cert", "/me.crt", "--key", "/me.key"]).unwrap().cluster.tls;
    assert_eq!(tls.cert, Some("/me.crt".into()));
}

#[test]
fn the_members_are_known_without_a_database() {
    let fixture = node("");
    assert_eq!(find_cluster(&fixture, &[]).listed, ["cp-2", "cp-1"], "from initial-cluster");
    assert_eq!(find_cluster(&fixture, &[member(2), member(3)]).listed, ["cp-2", "cp-3"]);
    write_database(&fixture, &[2]);
    let alone = find_cluster(&fixture, &[member(2), member(3)]);
    assert_eq!((alone.listed.len(), alone.config.endpoints.len()), (2, 1), "a former member is no endpoint");
}

#[test]
fn the_manifest_is_found_while_etcd_is_stopped_or_runs_with_temporary_settings() {
    let fixture = node("");
    let live = fixture.process_env.root.join(MANIFEST);
    let aside = fixture.write("etc/kubernetes/manifests.etcdops/etcd.yaml", "");
    fs::rename(&live, aside).unwrap();
    assert_eq!(find_cluster(&fixture, &[]).config.endpoints[0], "https://127.0.0.12:2379");
    symlink(fixture.write("run/manifest", &manifest_text(&fixture, "127.0.0.99")), live).unwrap();
    assert_eq!(find_cluster(&fixture, &[]).config.endpoints[0], "https://127.0.0.12:2379");
}

#[test]
fn an_address_that_the_node_has_lost_is_not_its_endpoint() {
    let fixture = node("");
    // No machine has this address, which is reserved for documentation.
    fixture.write(MANIFEST, &manifest_text(&fixture, "192.0.2.1"));
    assert_eq!(find_cluster(&fixture, &[]).config.endpoints[0], "https://127.0.0.1:2379");
}

#[test]
fn an_expired_client_certificate_is_not_used_if_another_is_valid() {
    let fixture = node("");
    fixture.write(&format!("{HEALTHCHECK}.crt"), &certificate(2020));
    assert!(find_cluster(&fixture, &[]).config.tls.cert.unwrap().ends_with("pki/apiserver-etcd-client.crt"));
}

#[test]
fn a_worker_has_no_cluster() {
    let fixture = node("");
    fixture.write(MANIFEST, "spec: {containers: [{command: [nginx]}]}");
    assert_eq!(fixture.resolve(&[]).unwrap_err().no_cluster, Some(NoCluster::NoneConfigured));
}

#[test]
fn an_unreadable_manifest_is_an_error_that_names_sudo() {
    let fixture = node("");
    let manifest = fixture.process_env.root.join(MANIFEST);
    fs::set_permissions(&manifest, fs::Permissions::from_mode(0o000)).unwrap();
    match fixture.resolve(&[]) {
        Ok(_) => assert!(rustix::process::geteuid().is_root(), "only root reads every file"),
        Err(failure) => {
            assert_eq!(failure, permission_error(&manifest));
            assert!(failure.hint_text().unwrap().contains("sudo"));
        }
    }
}
