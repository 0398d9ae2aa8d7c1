//! The condition `restorable`.

use serde::{Deserialize, Serialize};

use crate::cluster::host::ServiceKind;
use crate::cluster::version::Version;
use crate::host::service::ServiceState;
use crate::op::backup_store::LocalTool;
use crate::op::{self, CallError, Observations};
use crate::procedures::recovery::assess::text::UNIT_HINT;
use crate::procedures::recovery::steps::etcd_restore::fitting;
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

/// From this storage version on an older etcd refuses the data.
const STRICT: (u16, u16) = (3, 7);

impl Restorable {
    /// The refusal for a host whose container was removed, as by `docker compose down`. Nothing else is known about such a host.
    fn missing_container(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Verdict> {
        hosts_or_default(&self.on, context).into_iter().find_map(|host| {
            let service = observations.service(host).ok()?;
            (service.kind == ServiceKind::StandaloneContainer && !service.exists)
                .then(|| refuse_missing_unit(context, host, &service.config))
        })
    }

    /// The tool that restores for this host: its own, another host's, or this machine's.
    fn restored_by(&self, host: &str, service: &ServiceState, by: Help<'_>) -> Result<String, String> {
        if let Some(reason) = service.masked_unit_error() {
            return Err(format!("{host}: {reason}"));
        }
        if !service.exists {
            return Err(format!("{host} has no unit of etcd"));
        }
        let own = fitting(service, host, self.bump);
        let by = match (own, self.helper.as_deref().zip(by.helping)) {
            _ if self.build => format!("{host}: etcdops builds its data directory"),
            (Ok((tool, version)), _) => format!("{host}: {tool} {version}"),
            (Err(_), None) if let Some(lent) = by.lent => self.lent(host, service, lent)?,
            (Err(_), Some((helper, helping))) => self.helped(host, service, helper, helping)?,
            (Err(reason), None) => return Err(reason),
        };
        let needed = self.version.as_ref().and_then(|version| version.parse::<Version>().ok());
        let strict = needed.filter(|needed| needed.series() >= STRICT);
        match strict.zip(service.version) {
            Some((needed, installed)) if installed.series() < needed.series() => Err(format!(
                "the backup holds data in the form of etcd {}.{}, and {host} has {installed}, which cannot run on it: install {}.{} there, or restore its keys alone: --logical",
                needed.major, needed.minor, needed.major, needed.minor
            )),
            _ => Ok(by),
        }
    }

    /// Whether a tool is found for each host, whatever the backup's version.
    fn tools_fit(&self, services: &[(&str, &ServiceState)], by: Help<'_>) -> bool {
        let any_version = Self { version: None, ..self.clone() };
        services.iter().all(|(host, service)| any_version.restored_by(host, service, by).is_ok())
    }

    /// The tool of this machine. What it makes fits every etcd of the same minor version.
    fn lent(&self, host: &str, service: &ServiceState, lent: &LocalTool) -> Result<String, String> {
        let version = lent.version;
        if self.bump > 0 && !version.restore_can_bump() {
            return Err(format!(
                "{host} lacks the tool, and etcdutl {version} on this machine cannot raise the revision"
            ));
        }
        match service.version {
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

    fn helped(
        &self,
        host: &str,
        service: &ServiceState,
        helper: &str,
        helping: &ServiceState,
    ) -> Result<String, String> {
        let (tool, version) = fitting(helping, helper, self.bump)?;
        match service.version {
            Some(installed) if installed.series() != version.series() => Err(format!(
                "{host} lacks the tool, and {helper} cannot restore for it: {tool} {version} there, etcd {installed} on {host}; install {} {}.{} on {host}",
                restore_tool_name(Some(installed)),
                installed.major,
                installed.minor
            )),
            _ => Ok(format!("{host}: {helper} restores for it with {tool} {version}")),
        }
    }
}

/// Who can restore for a host that lacks the tool.
#[derive(Clone, Copy, Default)]
struct Help<'a> {
    helping: Option<&'a ServiceState>,
    lent: Option<&'a LocalTool>,
}

const HINT: &str = "install the tool, or restore with `etcdops recover --from-backup`, which needs no tool";

impl Condition for Restorable {
    fn describe(&self, context: &StepContext<'_>) -> String {
        format!("{} can restore a backup and run on it", hosts_or_default(&self.on, context).join(", "))
    }

    fn causes_other_refusals(&self, context: &StepContext<'_>, observations: &Observations) -> bool {
        self.missing_container(context, observations).is_some()
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let services = observations.query_hosts(hosts_or_default(&self.on, context), &op::InspectService).into_iter();
        let helping = self.helper.as_deref().map(|helper| observations.service(helper));
        let lent = self.lent.then(|| observations.tool("etcdutl").ok().flatten()).flatten();
        let services = services.map(|(host, service)| Ok((host, service?)));
        let services: Vec<(&str, &ServiceState)> = services.collect::<Result<_, &CallError>>()?;
        let help = Help { helping: helping.transpose()?, lent };
        if let Some(refusal) = self.missing_container(context, observations) {
            return refusal;
        }
        let unnamed = services.iter().any(|(_, service)| !service.exists && service.masked.is_none());
        let mut able = Vec::new();
        let mut why_not_restorable = Vec::new();
        for &(host, service) in &services {
            match self.restored_by(host, service, help) {
                Ok(by) => able.push(by),
                Err(reason) => why_not_restorable.push(reason),
            }
        }
        if !why_not_restorable.is_empty() {
            let hint = if unnamed {
                format!("{UNIT_HINT}; or leave the host out: --hosts HOST,…")
            } else if self.build || self.tools_fit(&services, help) {
                "to restore without a host, name the others: --hosts HOST,…".to_owned()
            } else {
                HINT.to_owned()
            };
            return refuse(why_not_restorable.join("; "), hint);
        }
        let unknown = services.iter().find_map(|(host, service)| refuse_unknown_data_dir(host, service));
        unknown.unwrap_or_else(|| Ok(able.join(", ")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::host::HostResponse;
    use crate::op::{BackupStoreResponse, Observation};
    use crate::step::condition::Unmet;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::membership::tests::with_context;

    fn observation(tools: &[(&str, &str)], etcd: &str) -> Observation {
        let service = ServiceState {
            exists: true,
            data_dir: Some("/var/lib/etcd".to_owned()),
            version: etcd.parse().ok(),
            tools: tools.iter().map(|(name, version)| ((*name).to_owned(), version.parse().unwrap())).collect(),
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
        assert!(detail.contains("--logical") && !hint.unwrap().contains("etcdutl"), "{detail}");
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
