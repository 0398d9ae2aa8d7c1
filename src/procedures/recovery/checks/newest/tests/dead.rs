//! The addresses at which the dead are searched.

use super::*;
use crate::op;
use crate::op::host::{Command, HostOp};

#[test]
fn dead_hosts_are_tried_at_the_urls_of_their_members() {
    with_context(|context| {
        let cluster = ClusterConfig {
            hosts: (1..=3).map(|number| Host::named(&format!("etcd-{number}"))).collect(),
            ..context.cluster.clone()
        };
        let context = &StepContext { cluster: &cluster, ..*context };
        let mut members = member_data(1, 9, (2, 9), 2).members;
        members[1].client_urls = vec!["http://localhost:2379".to_owned(), "http://0.0.0.0:2379".to_owned()];
        let condition = Newest { members, forced: true, ..newest("etcd-1", &[2, 3]) };
        let queries = condition.queries(context);
        let with = |port: &str, observation: Observation| {
            let knocks = |query: &Query| {
                let command = |command: &Command| matches!(command, Command::Argv(argv) if argv.ends_with(&["etcd-2".to_owned(), port.to_owned()]));
                matches!(query, Query::Host { host, op: HostOp::RunQuery(op::RunQuery { command: asked, .. }) } if host == "etcd-1" && command(asked))
            };
            let mut observations = vec![no_members(), read(member_data(1, 9, (2, 9), 2))];
            observations.resize_with(queries.len(), || gone(Fault::Connect));
            observations[queries.iter().position(knocks).unwrap()] = observation;
            condition.evaluate_with(context, &observations)
        };
        let told = refused(with("2380", ran(0)), "etcd-2 is not dead: its peer port, asked from etcd-1");
        assert!(told.contains(&format!("etcdops runs abandon {}, then", context.run)), "{told}");
        refused(with("22", ran(0)), "its ssh port, asked from etcd-1");
        let home =
            |query: &Query| format!("{query:?}").contains("localhost") || format!("{query:?}").contains("0.0.0.0");
        assert!(!queries.iter().any(home), "a host that asks localhost gets its own answer: {queries:?}");
        let unknown = Dead { hosts: names(&[2]), asked_from: names(&[1]), quorum: false, members: Vec::new() };
        assert_eq!(unknown.queries(context).len(), 2, "its shell, from here and from there");
    });
}
