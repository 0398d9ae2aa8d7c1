//! The condition `bootstrap`. An etcd that has lost its data would found an empty cluster, or vote without its data.

use serde::{Deserialize, Serialize};

use crate::base::hint::{Hint, etcdops};
use crate::op::{self, Observations};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Unmet, Verdict, refuse};
use crate::step::explain::{is_set_to_join, missing_data_dir};

/// Starting etcd on these hosts does not bootstrap a new cluster. Each host has a database and a WAL, or is configured to join.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Bootstrap {
    /// The hosts.
    #[schemars(extend("x-host" = true))]
    pub none_on: Vec<String>,
}

// The operator may accept it in order to found a new cluster.
pub const KIND: ConditionKind = ConditionKind::new::<Bootstrap>("bootstrap").overridable();

impl Condition for Bootstrap {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("etcd on {} has its data", self.none_on.join(", "))
    }

    fn evaluate(
        &self,
        _context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let services = observations.query_hosts(&self.none_on, &op::InspectService);
        let observed = observations.cluster();

        let mut found = Vec::new();
        let mut misplaced = Vec::new();
        let mut lost = false;
        let mut runs_on_lost_files = false;
        for (host, service) in services {
            let service = service?;
            if service.unit.exists && service.storage.data_dir.is_none() {
                return Err(Unmet::Unknown(format!(
                    "etcd's data directory on {host} is unknown: name it with `data_dir:` in the inventory"
                )));
            }
            // Whatever lies in the mount point is not the data that belongs there.
            if let Some(volume) = service.find_unmounted_volume().filter(|_| !service.is_active()) {
                let hint = Hint::repair(format!("on {host}: {}", service.advise_mount(&volume)));
                return refuse(format!("{host}: {}", volume.text()), hint);
            }

            let is_new = observed.is_ok_and(|observed| observed.is_new_on(host));
            let Some(directory) = missing_data_dir(service, is_new) else { continue };

            let has = service.describe_missing_data().unwrap_or("no data");
            let has_wal = service.start_environment.needs.stored.as_ref().is_some_and(|files| !files.wal.is_empty());
            let would = match (has_wal, is_set_to_join(service)) {
                (true, _) => "fail to start",
                (false, true) => "vote without any data",
                (false, false) => "bootstrap an empty cluster",
            };
            found.push(format!("{host} has {has} in {directory}: etcd there would {would}"));

            lost |= !is_new;
            runs_on_lost_files |= service.describe_lost_files().is_some();
            for there in &service.start_environment.other_data_dirs {
                misplaced
                    .push(format!("on {host}, {there} holds a member's data: set data-dir back to it; otherwise "));
            }
        }

        if found.is_empty() {
            return Ok("data on each, or a new member that is set to join".to_owned());
        }
        if runs_on_lost_files {
            return refuse(
                found.join("; "),
                Hint::when("etcd still has the data open. Do not restart it. Take a backup now", etcdops("backup")),
            );
        }
        if !lost {
            return refuse(found.join("; "), Hint::when("the host has no member. To add one", etcdops("add-member")));
        }
        refuse(
            found.join("; "),
            Hint::repair(misplaced.concat() + "mount the disk if it is missing. If the data is gone, run ")
                + etcdops("replace-member")
                + ", or without quorum "
                + etcdops("recover"),
        )
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::cluster::observed::MemberState;
    use crate::host::service::{ActiveState, ServiceState, StorageState, UnitState};
    use crate::host::settings::{Setting, SettingFrom};
    use crate::op::Observation;
    use crate::op::host::HostResponse;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::membership;
    use crate::step::membership::tests::{member, three_voters, with_context};

    fn service(empty: bool, exists: bool, state: &str) -> ServiceState {
        let setting = Setting { value: state.to_owned(), from: SettingFrom::Flag };
        ServiceState {
            unit: UnitState { exists: true, active: ActiveState::Inactive, ..UnitState::default() },
            storage: StorageState {
                data_dir: Some("/var/lib/etcd".to_owned()),
                data_dir_exists: exists,
                data_dir_empty: empty,
                ..StorageState::default()
            },
            settings: [("initial-cluster-state".to_owned(), setting)].into(),
            ..ServiceState::default()
        }
    }

    #[test]
    fn an_empty_directory_is_only_started_for_a_new_member_that_joins() {
        let lost = |service: &ServiceState, is_new| missing_data_dir(service, is_new).is_some();
        assert_eq!(missing_data_dir(&service(true, true, "new"), true), Some("/var/lib/etcd"));
        assert!(lost(&service(false, false, "new"), true));
        assert!(!lost(&service(true, true, "existing"), true));
        // As `etcdops add-member` has left it: with an empty log it would vote for anybody.
        assert!(lost(&service(true, true, "existing"), false));
        assert!(!lost(&service(false, true, "existing"), false));
        let unset = ServiceState { settings: BTreeMap::default(), ..service(true, true, "") };
        assert!(lost(&unset, true), "etcd's default is `new`");
    }

    #[test]
    fn lost_data_is_refused_except_for_new_members() {
        let judged = |second: ServiceState, members: Vec<MemberState>| {
            let condition = Bootstrap { none_on: vec!["etcd-1".to_owned(), "etcd-2".to_owned()] };
            let see = |service| Observation::Host(HostResponse::Service(Box::new(service)));
            let mut observations = vec![see(service(false, true, "new")), see(second)];
            observations.extend(membership::tests::cluster_observations(members));
            let mut verdict = None;
            with_context(|context| verdict = Some(condition.evaluate_with(context, &observations)));
            verdict.unwrap()
        };
        let joining = || service(true, true, "existing");
        let unstarted = vec![member(1, "etcd-1", false), member(2, "", true)];
        assert!(judged(joining(), unstarted).is_ok());
        for (lost, would) in
            [(joining(), "vote without any data"), (service(true, true, "new"), "bootstrap an empty cluster")]
        {
            let Err(Unmet::Failed { detail, hint }) = judged(lost, three_voters()) else {
                panic!("it would {would}");
            };
            assert!(detail.starts_with("etcd-2 has no data in /var/lib/etcd") && detail.ends_with(would), "{detail}");
            assert!(hint.unwrap().to_string().contains("etcdops recover"));
        }
        let mut somewhere = vec![member(1, "etcd-1", false), member(3, "etcd-3", false)];
        assert!(judged(joining(), somewhere.clone()).is_ok());
        somewhere[1].host = None;
        assert!(matches!(judged(joining(), somewhere.clone()), Err(Unmet::Failed { .. })), "it may be that one");
        somewhere[1].host = Some("etcd-3".to_owned());
        let Err(Unmet::Failed { hint, .. }) = judged(service(true, true, "new"), somewhere) else {
            panic!("it would bootstrap an empty cluster");
        };
        assert!(hint.unwrap().to_string().contains("etcdops add-member"), "it was removed");
        let mut nowhere = service(false, true, "new");
        nowhere.storage.data_dir = None;
        assert!(matches!(judged(nowhere, three_voters()), Err(Unmet::Unknown(_))));
    }
}
