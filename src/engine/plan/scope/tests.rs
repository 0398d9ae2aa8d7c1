use super::{ExpressionCache, ValueSources};
use crate::backup_list::BackupList;
use crate::backup_list::samples::sample;
use crate::base::expr::Expr;
use crate::cluster::host::{Become, ClusterConfig, Host, Shell};
use crate::cluster::model::{Model, ModelMember};
use crate::cluster::observed::{LastKnownState, Observed};
use crate::engine::runbook::scope::ROOTS;
use crate::engine::runbook::scope::tests::find_type_mismatches;
use crate::op::{BackupStoreOp, BackupStoreResponse, Observation, Observations, Query};

#[test]
fn member_hosts_exclude_spares_when_no_member_responds() {
    let host = |number: u8| Host {
        client_url: Some(format!("http://etcd-{number}:2379")),
        ..Host::named(&format!("etcd-{number}"))
    };
    let mut config = ClusterConfig {
        endpoints: (1..=2).map(|number| format!("http://etcd-{number}:2379")).collect(),
        hosts: (1..=3).map(host).collect(),
        ..crate::cluster::inventory::ClusterEntry::empty("c").config
    };
    let names = |config: &ClusterConfig| -> Vec<String> {
        let sources = ValueSources {
            config,
            observed: &Observed::default(),
            observations: &Observations::default(),
            run: &crate::base::id::RunId::from_parts(jiff::Timestamp::UNIX_EPOCH, 1),
            dead: &[],
            given: &std::collections::BTreeMap::new(),
            remembered: &LastKnownState::default(),
        };
        let hosts = ExpressionCache::new(sources, Model::default()).member_hosts();
        hosts.iter().map(|host| host["name"].as_str().unwrap().to_owned()).collect()
    };
    assert_eq!(names(&config), ["etcd-1", "etcd-2"]);
    config.endpoints = vec!["http://balancer:2379".to_owned()];
    assert_eq!(names(&config), ["etcd-1", "etcd-2", "etcd-3"]);
}

#[test]
fn every_value_has_the_fields_and_types_of_the_table() {
    let host = Host { shell: Shell::Local, elevate: Become::None, ..Host::named("etcd-1") };
    let config = ClusterConfig {
        endpoints: vec!["http://127.0.0.1:2379".to_owned()],
        hosts: vec![host],
        ..crate::cluster::inventory::ClusterEntry::empty("c").config
    };
    let member = ModelMember {
        id: Some(crate::cluster::member::Id(0x1a)),
        name: "etcd-1".to_owned(),
        host: Some("etcd-1".to_owned()),
        peer_urls: vec!["http://127.0.0.1:2380".to_owned()],
        client_urls: Vec::new(),
        learner: false,
        up: true,
        version: "3.5.30".parse().ok(),
    };
    let model = Model { cluster_id: None, members: vec![member], ..Model::default() };
    let run = crate::base::id::RunId::from_parts(jiff::Timestamp::UNIX_EPOCH, 1);
    let observed = Observed::default();
    let sources = ValueSources {
        config: &config,
        observed: &observed,
        observations: &Observations::default(),
        run: &run,
        dead: &[],
        given: &std::collections::BTreeMap::new(),
        remembered: &LastKnownState::default(),
    };
    let cache = ExpressionCache::new(sources, model);
    let value = |name: &str| cache.root_value(name).unwrap();
    let found: Vec<String> =
        ROOTS.iter().flat_map(|root| find_type_mismatches(&value(root.name), root.ty, root.name)).collect();
    assert_eq!(found, Vec::<String>::new());
}

#[test]
fn the_backups_have_no_value_until_they_are_listed() {
    let observations = Observations::default();
    let sources = ValueSources {
        config: &crate::cluster::inventory::ClusterEntry::empty("c").config,
        observed: &Observed::default(),
        observations: &observations,
        run: &crate::base::id::RunId::from_parts(jiff::Timestamp::UNIX_EPOCH, 1),
        dead: &[],
        given: &std::collections::BTreeMap::new(),
        remembered: &LastKnownState::default(),
    };
    let cache = ExpressionCache::new(sources, Model::default());
    let expression = Expr::parse("backups.newest or cluster.name").unwrap();

    assert!(cache.root("cluster", &expression).is_ok());
    assert_eq!(observations.take_missing(), []);
    assert!(cache.root("backups", &expression).is_err());
    assert_eq!(observations.take_missing(), [Query::BackupStore(BackupStoreOp::List)]);
}

#[test]
fn all_backups_are_listed_only_for_an_expression_that_can_read_them() {
    let config = crate::cluster::inventory::ClusterEntry::empty("c").config;
    let store = BackupList { backups: vec![sample("b", jiff::Timestamp::UNIX_EPOCH)], broken: Vec::new() };
    let listed = Observation::BackupStore(BackupStoreResponse::BackupList(store));
    let sources = ValueSources {
        config: &config,
        observed: &Observed::default(),
        observations: &Observations::from_iter([(Query::BackupStore(BackupStoreOp::List), listed)]),
        run: &crate::base::id::RunId::from_parts(jiff::Timestamp::UNIX_EPOCH, 1),
        dead: &[],
        given: &std::collections::BTreeMap::new(),
        remembered: &LastKnownState::default(),
    };
    let cache = ExpressionCache::new(sources, Model::default());

    for (text, is_listed) in [
        ("backups.newest_verified.name", false),
        ("backups.all[0].name", true),
        ("backups.all[:1][0].name", true),
        ("backups['all'][0].name", true),
        ("(backups.all | first).name if backups.newest else none", true),
        ("backups.newest.name", false),
    ] {
        let expression = Expr::parse(text).unwrap();
        let backups = cache.root("backups", &expression).unwrap().unwrap();
        assert_eq!(backups.value().get("all").is_some(), is_listed, "{text}");
        assert_eq!(expression.eval_with(&[("backups", backups)]).unwrap(), "b", "{text}");
    }
}
