//! The condition `restorable`.

use serde::{Deserialize, Serialize};

use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::ServiceKind;
use crate::cluster::version::Version;
use crate::host::service::ServiceState;
use crate::op::backup_store::LocalTool;
use crate::op::{self, Observations};
use crate::procedures::recovery::assess::text::UNIT_HINT;
use crate::procedures::recovery::steps::etcd_restore::find_fitting_tool;
use crate::step::StepContext;
use crate::step::checks::service::{refuse_missing_unit, refuse_unknown_data_dir};
use crate::step::condition::{Condition, ConditionKind, HostParameter, Verdict, hosts_or_default, refuse};
use crate::step::snapshot_restore::restore_tool_name;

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
    /// The host that builds data directories for hosts without a restore tool.
    #[schemars(extend("x-host" = true))]
    pub helper: Option<String>,
    /// `etcdutl` is uploaded from this machine.
    pub lent: bool,
    /// etcdops builds the data directories, so no tool is needed.
    pub build: bool,
}

pub const KIND: ConditionKind =
    ConditionKind::new::<Restorable>("restorable").defaults_to_step_host(HostParameter::List("on"));

/// The alternatives for a host that lacks the restore tool.
#[derive(Clone, Copy)]
struct Fallbacks<'a> {
    helper: Option<Helper<'a>>,
    /// The `etcdutl` on this machine.
    local_tool: Option<&'a LocalTool>,
}

/// The host that builds data directories for others.
#[derive(Clone, Copy)]
struct Helper<'a> {
    host: &'a str,
    service: &'a ServiceState,
}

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
    fn check_host(&self, host: &str, service: &ServiceState, fallbacks: Fallbacks<'_>) -> Result<String, String> {
        let tool = self.choose_tool(host, service, fallbacks)?;
        self.check_storage_version(host, service)?;
        Ok(tool)
    }

    /// Names the tool that restores for this host: its own, another host's, or this machine's.
    fn choose_tool(&self, host: &str, service: &ServiceState, fallbacks: Fallbacks<'_>) -> Result<String, String> {
        if let Some(reason) = service.masked_unit_error() {
            return Err(format!("{host}: {reason}"));
        }
        if !service.unit.exists {
            return Err(format!("{host} has no unit of etcd"));
        }
        if self.build {
            return Ok(format!("{host}: etcdops builds its data directory"));
        }

        let why_not_own = match find_fitting_tool(service, host, self.bump) {
            Ok((tool, version)) => return Ok(format!("{host}: {tool} {version}")),
            Err(reason) => reason,
        };

        if let Some(helper) = fallbacks.helper {
            return self.check_helper(host, service, helper);
        }
        if let Some(local_tool) = fallbacks.local_tool {
            return self.check_local_tool(host, service, local_tool);
        }
        Err(why_not_own)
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

    /// Checks the tool of this machine. What it makes fits every etcd of the same minor version.
    fn check_local_tool(&self, host: &str, service: &ServiceState, tool: &LocalTool) -> Result<String, String> {
        let version = tool.version;
        if self.bump > 0 && !version.restore_can_bump() {
            return Err(format!(
                "{host} lacks the tool, and etcdutl {version} on this machine cannot raise the revision"
            ));
        }

        match service.software.version {
            Some(installed) if restore_tool_name(Some(installed)) != "etcdutl" => {
                Err(format!("{host} lacks the tool, and etcdutl does not fit etcd {installed}: install etcdctl there"))
            }
            Some(installed) if installed.series() != version.series() => Err(format!(
                "{host} lacks the tool, and this machine cannot lend it one: etcdutl {version} here, etcd {installed} there; install etcdutl {}.{} here",
                installed.major, installed.minor
            )),
            _ => Ok(format!("{host}: this machine lends it etcdutl {version}")),
        }
    }

    /// Checks the helper's tool, which must have the minor version of the host's etcd.
    fn check_helper(&self, host: &str, service: &ServiceState, helper: Helper<'_>) -> Result<String, String> {
        let (tool, version) = find_fitting_tool(helper.service, helper.host, self.bump)?;
        let helper = helper.host;

        match service.software.version {
            Some(installed) if installed.series() != version.series() => Err(format!(
                "{host} lacks the tool, and {helper} cannot restore for it: {tool} {version} there, etcd {installed} on {host}; install {} {}.{} on {host}",
                restore_tool_name(Some(installed)),
                installed.major,
                installed.minor
            )),
            _ => Ok(format!("{host}: {helper} restores for it with {tool} {version}")),
        }
    }

    /// The advice if some of the hosts cannot restore.
    fn choose_hint(&self, services: &[(&str, &ServiceState)], fallbacks: Fallbacks<'_>) -> Hint {
        let lacks_unit = services.iter().any(|(_, service)| !service.unit.exists && service.unit.masked.is_none());
        if lacks_unit {
            return Hint::repair(format!("{UNIT_HINT}; or leave the host out: --hosts HOST,…"));
        }

        let all_have_tools = services.iter().all(|(host, service)| self.choose_tool(host, service, fallbacks).is_ok());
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
        let helper =
            self.helper.as_deref().map(|host| observations.service(host).map(|service| Helper { host, service }));
        let local_tool = if self.lent { observations.tool("etcdutl").ok().flatten() } else { None };

        let mut services = Vec::new();
        for (host, service) in inspections {
            services.push((host, service?));
        }
        let fallbacks = Fallbacks { helper: helper.transpose()?, local_tool };

        if let Some(refusal) = self.refuse_missing_container(context, observations) {
            return refusal;
        }

        let mut tools = Vec::new();
        let mut obstacles = Vec::new();
        for &(host, service) in &services {
            match self.check_host(host, service, fallbacks) {
                Ok(tool) => tools.push(tool),
                Err(reason) => obstacles.push(reason),
            }
        }
        if !obstacles.is_empty() {
            return refuse(obstacles.join("; "), self.choose_hint(&services, fallbacks));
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
    use crate::op::host::HostResponse;
    use crate::op::{BackupStoreResponse, Observation};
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
        let plain = Restorable {
            on: vec!["etcd-1".to_owned()],
            version: Some("3.7.0".to_owned()),
            bump: 0,
            helper: None,
            ..Restorable::default()
        };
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

    #[test]
    fn another_host_restores_only_with_a_tool_that_fits() {
        let condition = Restorable {
            on: vec!["etcd-1".to_owned()],
            version: None,
            bump: 7,
            helper: Some("etcd-2".to_owned()),
            ..Restorable::default()
        };
        let bare = observation(&[], "3.5.30");
        let Ok(message) = judged(&[bare.clone(), observation(&[("etcdutl", "3.5.16")], "3.5.16")], &condition) else {
            panic!("etcd-2 can");
        };
        assert_eq!(message, "etcd-1: etcd-2 restores for it with etcdutl 3.5.16");
        for (tool, version, fragment) in [
            ("etcdutl", "3.6.16", "etcd-2 cannot restore for it"),
            ("etcdctl", "3.4.23", "on etcd-2 cannot raise the revision"),
            ("etcdctl", "3.6.16", "etcd-2 has no etcdutl"),
        ] {
            let helper = observation(&[(tool, version)], version);
            let Err(Unmet::Failed { detail, .. }) = judged(&[bare.clone(), helper], &condition) else {
                panic!("{fragment}: it passed")
            };
            assert!(detail.contains(fragment), "{detail}");
        }
    }
    #[test]
    fn this_machine_lends_its_tool_if_no_host_has_one() {
        let condition = |bump| Restorable { on: vec!["etcd-1".to_owned()], bump, lent: true, ..Restorable::default() };
        let lent = |version: &str| {
            let tool = LocalTool {
                path: "/usr/bin/etcdutl".to_owned(),
                sha256: String::new(),
                version: version.parse().unwrap(),
            };
            Observation::BackupStore(BackupStoreResponse::Tool(Some(tool)))
        };
        let pod = observation(&[], "3.6.4");
        let Ok(message) = judged(&[pod.clone(), lent("3.6.16")], &condition(7)) else {
            panic!("it fits");
        };
        assert_eq!(message, "etcd-1: this machine lends it etcdutl 3.6.16");
        let refused = |observations: &[Observation]| match judged(observations, &condition(0)) {
            Err(Unmet::Failed { detail, .. }) => detail,
            other => panic!("{other:?}"),
        };
        assert!(refused(&[pod.clone(), lent("3.5.35")]).contains("install etcdutl 3.6 here"));
        let none = Observation::BackupStore(BackupStoreResponse::Tool(None));
        assert!(refused(&[pod, none]).contains("neither etcdutl nor etcdctl"));
    }
}
