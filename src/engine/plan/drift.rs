//! Drift: changes of the cluster since a plan was made.

use std::collections::BTreeMap;

use crate::cluster::model::{Model, ModelMember};
use crate::cluster::observed::Observed;
use crate::host::service::ServiceState;

use super::types::Baseline;
use crate::op::Observations;

/// Identifies a service by its unit file, drop-ins and data directory. Drop-ins written by etcdops are ignored.
pub fn fingerprint_service(service: &ServiceState) -> String {
    let is_external = |path: &&String| !path.contains("etcdops");
    let drop_ins: Vec<&str> = service.unit.drop_ins.iter().filter(is_external).map(String::as_str).collect();
    format!(
        "{}|{}|{}",
        service.unit.file.as_deref().unwrap_or("no unit"),
        drop_ins.join(","),
        service.storage.data_dir.as_deref().unwrap_or("no data directory")
    )
}

pub fn capture_baseline<'a>(
    observed: &Observed,
    known: &Observations,
    hosts: impl IntoIterator<Item = &'a String>,
) -> Baseline {
    let mut alarms = BTreeMap::new();
    for state in &observed.members {
        if let (Some(member), Some(active)) = (&state.member, &state.alarms) {
            alarms.insert(member.id.to_string(), active.clone());
        }
    }

    let mut services = BTreeMap::new();
    for host in hosts {
        if let Ok(service) = known.service(host) {
            services.insert(host.clone(), fingerprint_service(service));
        }
    }

    Baseline { cluster_id: observed.cluster_id, model: observed.model(), alarms, services }
}

/// The differences that forbid the run. Leader, term, revision and sizes may differ.
pub fn find_differences(then: &Baseline, now: &Baseline) -> Vec<String> {
    let mut differences = Vec::new();
    if then.cluster_id != now.cluster_id {
        differences.push("the cluster ID has changed".to_owned());
    }
    differences.extend(find_membership_changes(&then.model, &now.model));
    if have_alarms_changed(then, now) {
        differences.push("the alarms have changed".to_owned());
    }

    for (host, planned) in &then.services {
        match now.services.get(host) {
            Some(current) if current == planned => {}
            Some(_) => differences.push(format!("{host}: the unit or its data directory has changed")),
            None => differences.push(format!("{host}: failed to inspect the service")),
        }
    }
    differences
}

/// Compares only the alarms of members that responded both times.
fn have_alarms_changed(then: &Baseline, now: &Baseline) -> bool {
    then.alarms.iter().any(|(member, planned)| now.alarms.get(member).is_some_and(|current| current != planned))
}

fn find_membership_changes(then: &Model, now: &Model) -> Vec<String> {
    let mut changes = Vec::new();
    for planned in &then.members {
        changes.extend(describe_member_change(planned, then, now));
    }

    for current in &now.members {
        if !then.members.iter().any(|planned| planned.id == current.id) {
            changes.push(format!("{} is a new member", current.name));
        }
    }
    changes
}

/// The first difference between a member of `then` and the same member in `now`.
fn describe_member_change(was: &ModelMember, then: &Model, now: &Model) -> Option<String> {
    let Some(current) = now.members.iter().find(|member| member.id == was.id) else {
        return Some(format!("{} is no longer a member", was.name));
    };

    if current.peer_urls != was.peer_urls {
        return Some(format!("{} has different peer URLs", was.name));
    }
    if current.learner != was.learner {
        return Some(format!("{} changed between learner and voter", was.name));
    }
    let are_versions_known = current.version.is_some() && was.version.is_some();
    if are_versions_known && current.version != was.version {
        return Some(format!("{} runs a different version", was.name));
    }

    // A load balancer may lead to another member than it did during planning.
    let differs_only_in_reach = !then.out_of_reach.is_empty() && !then.is_down(was) && !now.is_down(current);
    if current.up == was.up || differs_only_in_reach {
        return None;
    }
    Some(format!("{} was {}, now it is {}", was.name, describe_health(was.up), describe_health(current.up)))
}

fn describe_health(is_up: bool) -> &'static str {
    if is_up { "healthy" } else { "not healthy" }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::Id;
    use crate::cluster::model::ModelMember;
    use crate::cluster::version::Version;

    fn sample_baseline() -> Baseline {
        let member = |number: u64| ModelMember {
            id: Some(Id(number)),
            name: format!("etcd-{number}"),
            host: Some(format!("etcd-{number}")),
            peer_urls: vec![format!("http://etcd-{number}:2380")],
            client_urls: vec![format!("http://etcd-{number}:2379")],
            learner: false,
            up: true,
            version: Some(Version::new(3, 5, 30)),
        };
        Baseline {
            cluster_id: Some(Id(7)),
            model: Model { cluster_id: Some(Id(7)), members: (1..=3).map(member).collect(), ..Model::default() },
            alarms: [("1".to_owned(), Vec::new())].into(),
            services: [("etcd-1".to_owned(), "/lib/etcd.service||/var/lib/etcd".to_owned())].into(),
        }
    }

    fn drift_after(change: impl FnOnce(&mut Baseline)) -> String {
        let mut now = sample_baseline();
        change(&mut now);
        find_differences(&sample_baseline(), &now).join("; ")
    }

    #[test]
    fn each_kind_of_drift_is_refused() {
        let service = |is: &str| {
            let is = is.to_owned();
            drift_after(move |now| {
                now.services.insert("etcd-1".to_owned(), is);
            })
        };
        for (actual, expected) in [
            (drift_after(|now| now.cluster_id = Some(Id(8))), "the cluster ID has changed"),
            (drift_after(|now| drop(now.model.members.pop())), "etcd-3 is no longer a member"),
            (
                drift_after(|now| {
                    let mut new = now.model.members[0].clone();
                    (new.id, new.name) = (Some(Id(4)), "etcd-4".to_owned());
                    now.model.members.push(new);
                }),
                "etcd-4 is a new member",
            ),
            (
                // The same name and URLs under another ID.
                drift_after(|now| now.model.members[0].id = Some(Id(9))),
                "etcd-1 is no longer a member; etcd-1 is a new member",
            ),
            (
                drift_after(|now| now.model.members[0].peer_urls = vec!["http://other:2380".to_owned()]),
                "etcd-1 has different peer URLs",
            ),
            (drift_after(|now| now.model.members[1].learner = true), "etcd-2 changed between learner and voter"),
            (
                drift_after(|now| now.model.members[1].version = Some(Version::new(3, 5, 35))),
                "etcd-2 runs a different version",
            ),
            (drift_after(|now| now.model.members[2].up = false), "etcd-3 was healthy, now it is not healthy"),
            (
                drift_after(|now| drop(now.alarms.insert("1".to_owned(), vec!["NOSPACE".to_owned()]))),
                "the alarms have changed",
            ),
            (service("/etc/etcd.service||/var/lib/etcd"), "etcd-1: the unit or its data directory has changed"),
            (drift_after(|now| now.services.clear()), "etcd-1: failed to inspect the service"),
        ] {
            assert_eq!(actual, expected);
        }
        assert_eq!(drift_after(|_| {}), "");
        assert_eq!(drift_after(|now| now.alarms.clear()), "", "no member reports other alarms");
        assert_eq!(drift_after(|now| drop(now.alarms.insert("2".to_owned(), Vec::new()))), "");
    }

    #[test]
    fn leader_term_and_size_are_not_drift() {
        use crate::cluster::member::Member;
        use crate::cluster::observed::{MemberHealth, MemberState, Role};

        let baseline_with = |leads: bool, term: u64, size: u64| {
            let member = Member {
                id: Id(1),
                name: "etcd-1".to_owned(),
                peer_urls: vec!["http://etcd-1:2380".to_owned()],
                client_urls: Vec::new(),
                learner: false,
            };
            let found = MemberState {
                member: Some(member),
                standing: MemberHealth::Healthy,
                role: Some(if leads { Role::Leader } else { Role::Follower }),
                raft_term: Some(term),
                raft_index: Some(term * 100),
                raft_applied_index: Some(term * 100),
                db_size: Some(size),
                db_size_in_use: Some(size),
                ..MemberState::unreachable("http://etcd-1:2379")
            };
            let observed = Observed { members: vec![found], member_list_known: true, ..Observed::default() };
            capture_baseline(&observed, &Observations::default(), &[])
        };
        assert_eq!(
            find_differences(&baseline_with(true, 2, 20_480), &baseline_with(false, 5, 4_096_000)),
            Vec::<String>::new()
        );
    }
}
