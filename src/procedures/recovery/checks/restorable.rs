//! The condition `restorable`.

use serde::{Deserialize, Serialize};

use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::ServiceKind;
use crate::cluster::version::Version;
use crate::host::service::ServiceState;
use crate::op::{self, Observations};
use crate::procedures::recovery::assess::text::UNIT_HINT;
use crate::procedures::recovery::steps::etcd_restore::find_fitting_tool;
use crate::step::StepContext;
use crate::step::checks::service::{refuse_missing_unit, refuse_unknown_data_dir};
use crate::step::condition::{Condition, ConditionKind, HostParameter, Verdict, hosts_or_default, refuse};

/// The hosts have an etcd version that can open the backup, and a restore tool unless `build` is set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Restorable {
    /// The hosts; default: the step's.
    #[schemars(extend("x-host" = true))]
    pub on: Vec<String>,
    /// The backup's storage version. Any etcd opens versions up to 3.6. Version 3.7 and later need a matching etcd.
    pub version: Option<String>,
    /// The revision bump. Not every restore tool supports one.
    pub bump: u64,
    /// etcdops builds the data directories, so no tool is needed.
    pub build: bool,
}

pub const KIND: ConditionKind =
    ConditionKind::new::<Restorable>("restorable").defaults_to_step_host(HostParameter::List("on"));

impl Restorable {
    /// The refusal for a host whose container was removed, as by `docker compose down`. Nothing else is known about
    /// such a host.
    fn refuse_missing_container(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Verdict> {
        for host in hosts_or_default(&self.on, context) {
            let Ok(service) = observations.service(host) else { continue };
            if service.kind == ServiceKind::StandaloneContainer && !service.unit.exists {
                return Some(refuse_missing_unit(context, host, &service.config));
            }
        }
        None
    }

    /// Names the tool that restores for this host, if its etcd can run on the result.
    fn check_host(&self, host: &str, service: &ServiceState) -> Result<String, String> {
        let tool = self.choose_tool(host, service)?;
        self.check_storage_version(host, service)?;
        Ok(tool)
    }

    /// Names what builds the data directory of this host: etcdops, or the host's own tool.
    fn choose_tool(&self, host: &str, service: &ServiceState) -> Result<String, String> {
        if let Some(reason) = service.masked_unit_error() {
            return Err(format!("{host}: {reason}"));
        }
        if !service.unit.exists {
            return Err(format!("{host} has no unit of etcd"));
        }
        if self.build {
            return Ok(format!("{host}: etcdops builds its data directory"));
        }

        let (tool, version) = find_fitting_tool(service, host, self.bump)?;
        Ok(format!("{host}: {tool} {version}"))
    }

    /// Refuses an etcd that would not start on the restored data.
    fn check_storage_version(&self, host: &str, service: &ServiceState) -> Result<(), String> {
        let needed = self.version.as_ref().and_then(|version| version.parse::<Version>().ok());
        let (Some(needed), Some(installed)) = (needed, service.software.version) else { return Ok(()) };

        if needed.has_strict_storage_version() && installed.series() < needed.series() {
            return Err(format!(
                "the backup holds data in the form of etcd {}.{}, and {host} has {installed}, which cannot run on it: install {}.{} there, or restore its keys alone: --logical",
                needed.major, needed.minor, needed.major, needed.minor
            ));
        }
        Ok(())
    }

    /// The advice if some of the hosts cannot restore.
    fn choose_hint(&self, services: &[(&str, &ServiceState)]) -> Hint {
        let lacks_unit = services.iter().any(|(_, service)| !service.unit.exists && service.unit.masked.is_none());
        if lacks_unit {
            return Hint::repair(format!("{UNIT_HINT}; or leave the host out: --hosts HOST,…"));
        }

        let all_have_tools = services.iter().all(|(host, service)| self.choose_tool(host, service).is_ok());
        if self.build || all_have_tools {
            return Hint::text("to restore without a host, name the others: --hosts HOST,…");
        }
        Hint::repair("install the tool, or restore with `")
            + etcdops("recover").arg("--from-backup")
            + "`, which needs no tool"
    }
}

impl Condition for Restorable {
    fn describe(&self, context: &StepContext<'_>) -> String {
        format!("{} can restore a backup and run on it", hosts_or_default(&self.on, context).join(", "))
    }

    fn causes_other_refusals(&self, context: &StepContext<'_>, observations: &Observations) -> bool {
        self.refuse_missing_container(context, observations).is_some()
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let inspections = observations.query_hosts(hosts_or_default(&self.on, context), &op::InspectService);

        let mut services = Vec::new();
        for (host, service) in inspections {
            services.push((host, service?));
        }

        if let Some(refusal) = self.refuse_missing_container(context, observations) {
            return refusal;
        }

        let mut tools = Vec::new();
        let mut obstacles = Vec::new();
        for &(host, service) in &services {
            match self.check_host(host, service) {
                Ok(tool) => tools.push(tool),
                Err(reason) => obstacles.push(reason),
            }
        }
        if !obstacles.is_empty() {
            return refuse(obstacles.join("; "), self.choose_hint(&services));
        }

        for (host, service) in services {
            if let Some(refusal) = refuse_unknown_data_dir(host, service) {
                return refusal;
            }
        }
        Ok(tools.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::{SoftwareState, StorageState, UnitState};
    use crate::op::Observation;
    use crate::op::host::HostResponse;
    use crate::step::condition::Unmet;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::membership::tests::with_context;

    fn observation(tools: &[(&str, &str)], etcd: &str) -> Observation {
        let service = ServiceState {
            unit: UnitState { exists: true, ..UnitState::default() },
            storage: StorageState { data_dir: Some("/var/lib/etcd".to_owned()), ..StorageState::default() },
            software: SoftwareState {
                version: etcd.parse().ok(),
                tools: tools.iter().map(|(name, version)| ((*name).to_owned(), version.parse().unwrap())).collect(),
                ..SoftwareState::default()
            },
            ..ServiceState::default()
        };
        Observation::Host(HostResponse::Service(Box::new(service)))
    }

    fn judged(observations: &[Observation], condition: &Restorable) -> Verdict {
        let mut verdict = None;
        with_context(|context| verdict = Some(condition.evaluate_with(context, observations)));
        verdict.unwrap()
    }

    #[test]
    fn what_a_host_lacks_is_named() {
        let plain =
            Restorable { on: vec!["etcd-1".to_owned()], version: Some("3.7.0".to_owned()), ..Restorable::default() };
        let bumped = Restorable { version: Some("3.4.23".to_owned()), bump: 7, ..plain.clone() };
        assert!(judged(&[observation(&[("etcdutl", "3.7.3")], "3.7.3")], &plain).is_ok());
        // Run: a snapshot of 3.6 on 3.5.35.
        let of_3_6 = Restorable { version: Some("3.6.0".to_owned()), ..plain.clone() };
        assert!(judged(&[observation(&[("etcdutl", "3.5.35")], "3.5.35")], &of_3_6).is_ok());
        for (tools, etcd, condition, fragment) in [
            (&[][..], "3.7.3", &plain, "neither etcdutl nor etcdctl: install etcdutl there"),
            (&[], "3.4.23", &plain, "install etcdctl there"),
            (&[("etcdctl", "3.6.16")], "3.6.16", &plain, "no etcdutl"),
            (&[("etcdutl", "3.6.16")], "3.6.16", &plain, "cannot run on it"),
            (&[("etcdctl", "3.4.23")], "3.4.23", &bumped, "cannot raise the revision"),
        ] {
            let Err(Unmet::Failed { detail, .. }) = judged(&[observation(tools, etcd)], condition) else {
                panic!("{fragment}: it passed")
            };
            assert!(detail.contains(fragment) && detail.contains("etcd-1"), "{detail}");
        }
    }

    #[test]
    fn a_restore_by_etcdops_needs_no_tool_but_an_etcd_that_opens_the_data() {
        let built = Restorable { on: vec!["etcd-1".to_owned()], bump: 7, build: true, ..Restorable::default() };
        assert!(judged(&[observation(&[], "3.3.25")], &built).is_ok());
        let of_3_7 = Restorable { version: Some("3.7.0".to_owned()), ..built };
        let Err(Unmet::Failed { detail, hint }) = judged(&[observation(&[], "3.6.16")], &of_3_7) else {
            panic!("it passed")
        };
        assert!(detail.contains("--logical") && !hint.unwrap().to_string().contains("etcdutl"), "{detail}");
    }
}
