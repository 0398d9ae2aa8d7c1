//! Generates `docs/reference/json.md` from what the commands print on a real cluster.
//!
//! The keys and their types come from the output. `formats.yaml` adds what the output cannot show.

mod page;
mod shapes;

use serde_json::Value;

use self::shapes::Shapes;
use super::Play;
use crate::repo::docs::top;
use crate::repo::generated::is_current;
use crate::support::certificates::CertificateAuthority;
use crate::support::etcd::binary_dir;

/// In this order, each command finds a state in which its lists are not empty. `{etcd}` is the directory of the binaries.
const COMMANDS: [&str; 43] = [
    "playground up --sample --etcd {etcd}",
    "playground status",
    "replace-member etcd-3 --yes",
    "clean --plan",
    "rehearse --etcd {etcd}",
    "health --all",
    "members",
    "diagnose --for 1s",
    "logs etcd-1",
    "top",
    "settings",
    "config show",
    "config check",
    "certs --config tls.yaml --cluster tls",
    "backups list --all",
    "backups prune --plan",
    "backups keys",
    "backups get /shop/config/001",
    "backups diff {backup} {backup}",
    "backup --install-timer 6h --plan",
    "rehearse --install-timer 7d --plan --etcd {etcd}",
    "converge --repair --install-timer --plan",
    "defrag --install-timer 1d --plan",
    "backup --yes --scheduled 1h",
    "restart etcd-1 --plan",
    "runs list",
    "runbooks list",
    "runbooks show restart",
    "runbooks check",
    "runbooks reference service.stop",
    "stop etcd-3 --yes",
    "converge --repair --plan",
    "start etcd-3 --yes",
    "playground break deleted-keys",
    "history",
    "top --compare {backup}",
    "playground break full-database",
    "alarms",
    "health",
    "playground break lost-data",
    "members",
    "recover --plan",
    "playground down",
];

fn write_tls_inventory(play: &Play) {
    let ca = CertificateAuthority::new(&play.cli.work(), "ca");
    let (cert, key) = ca.client();
    let [ca, cert, key] = [&ca.certificate, &cert, &key].map(|path| path.display().to_string());
    let endpoint = play.endpoint(6);

    let tls = format!("{{ca: {ca}, cert: {cert}, key: {key}}}");
    let cluster = format!("{{endpoints: ['https://{endpoint}'], ssh: {{local: true}}, tls: {tls}}}");
    play.cli.write("tls.yaml", &format!("clusters: {{tls: {cluster}}}\n"));
}

fn collect_documents() -> Vec<Value> {
    let play = Play::new();
    let etcd = binary_dir("3.6.16").display().to_string();
    let mut backup = String::new();
    let mut documents = Vec::new();

    for command in COMMANDS {
        let ran = play.line(&format!("{} -o json", command.replace("{etcd}", &etcd).replace("{backup}", &backup)));
        let printed = serde_json::Deserializer::from_str(&ran.stdout).into_iter::<Value>();
        let printed: Vec<Value> =
            printed.collect::<Result<_, _>>().unwrap_or_else(|error| panic!("{command}: {error}"));
        assert!(!printed.is_empty(), "{command}: {ran:?}");

        if command.starts_with("playground up") {
            write_tls_inventory(&play);
        }
        if command == "backups keys" {
            printed[0]["backup"].as_str().unwrap().clone_into(&mut backup);
        }
        documents.extend(printed);
    }
    documents
}

#[test]
fn the_page_is_current() {
    let source: page::Source = serde_yaml::from_str(include_str!("json_reference/formats.yaml")).unwrap();
    let mut shapes = Shapes::default();
    for document in collect_documents() {
        shapes.add_document(&document);
    }

    let text = page::render(&source, &shapes);
    assert!(
        is_current(&top().join("docs/reference/json.md"), &text),
        "run: ETCDOPS_BLESS=1 cargo test --test main json_reference\n{text}"
    );
}
