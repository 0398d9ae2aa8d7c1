//! The keys of a backup written into a new database, which every version of etcd restores.

use std::fs::File;
use std::path::PathBuf;

use etcd_client::{Client, Txn, TxnOp};
use etcdops::etcd_files::keys::write_logical_copy;
use etcdops::etcd_files::source::FileSource;

use crate::etcd::backups_boot::{cli_with, serving};
use crate::etcd::salvage::{Keys, damage, file_of, keys, restored, salvaged};
use crate::support::etcd::Etcds;

/// A stopped member with some hundred keys, a lease and a user; the last change is a deletion.
fn filled(version: &str) -> (Etcds, Keys) {
    let mut etcds = serving(version, &[]);
    let url = etcds.url(0);
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let mut client = Client::connect([url], None).await.unwrap();
        for round in 0..8 {
            // Half of the keys are written twice.
            let puts = (0..50).map(|number| {
                let value = format!("value {round} ").repeat(200);
                TxnOp::put(format!("/registry/{:03}", round / 2 * 50 + number), value, None)
            });
            client.txn(Txn::new().and_then(puts.collect::<Vec<_>>())).await.unwrap();
        }
        client.lease_grant(3600, None).await.unwrap();
        client.user_add("operator", "password", None).await.unwrap();
        client.compact(4, None).await.unwrap();
        client.delete("/registry/000", None).await.unwrap();
    });
    let known = keys(&etcds.url(0));
    let saved = etcds.path("saved.db").to_string_lossy().into_owned();
    etcds.control(0, &["snapshot", "save", &saved]);
    etcds.kill(0);
    (etcds, known)
}

/// Written again, under a new name.
fn rewritten(etcds: &Etcds, from: PathBuf) -> PathBuf {
    let source = FileSource::new(File::open(from).unwrap()).unwrap();
    let path = etcds.path("logical.db");
    write_logical_copy(&source, File::create_new(&path).unwrap()).unwrap();
    path
}

#[test]
fn every_version_serves_the_keys_of_every_other() {
    for (from, others) in [("3.7.3", &["3.3.25", "3.4.23", "3.5.35", "3.6.16"][..]), ("3.3.25", &["3.7.3"])] {
        let (mut etcds, known) = filled(from);
        assert_eq!(known.len(), 200, "{from}");
        let path = rewritten(&etcds, etcds.path("saved.db"));
        for version in others {
            (*version).clone_into(&mut etcds.version);
            let found = restored(&mut etcds, version, &path);
            // With the revisions of their last changes.
            assert!(found == known, "{from} on {version}: {} of {} keys", found.len(), known.len());
            assert_eq!(etcds.control(0, &["user", "list"]).trim(), "operator", "{version}");
            let leases = etcds.control(0, &["lease", "list"]);
            assert!(leases.contains("found 1 lease"), "{version}: {leases}");
            etcds.kill(0);
        }
    }
}

/// What was read of damaged data still has the form of its version.
#[test]
fn salvaged_keys_come_back_on_an_older_version() {
    let (mut etcds, known) = filled("3.7.3");
    let cli = cli_with("3.7.3");
    let database = etcds.path("alone.db");
    std::fs::copy(etcds.nodes[0].dir.join("data/member/snap/db"), &database).unwrap();
    damage(&database, 29, 5);
    salvaged(&cli, &database, "pages");
    let path = rewritten(&etcds, file_of(&cli, "pages"));
    "3.5.35".clone_into(&mut etcds.version);
    let found = restored(&mut etcds, "3.5.35", &path);
    let same = found.iter().filter(|(key, value)| known.get(*key) == Some(value));
    let same = same.count();
    assert!(same > known.len() / 2, "{same} of {} keys", known.len());
}
