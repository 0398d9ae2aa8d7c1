//! The condition `way_back`.

use serde::{Deserialize, Serialize};

use crate::base::hint::{Hint, etcdops, same_command};
use crate::cluster::host::Host;
use crate::cluster::version::Version;
use crate::host::service::ServiceState;
use crate::host::settings::tls::{TlsSide, is_identified_by_key};
use crate::op::{self, Observations};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, HostParameter, Unmet, Verdict, hosts_or_default, refuse};

/// The hosts have the tools, such as curl, to turn off debug logging on their own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LogLevelRevertible {
    /// The hosts; default: the step's.
    #[schemars(extend("x-host" = true))]
    pub of: Vec<String>,
}

pub const KIND: ConditionKind =
    ConditionKind::new::<LogLevelRevertible>("way_back").defaults_to_step_host(HostParameter::List("of"));

/// What the host lacks to send a request to its own etcd, and what to install.
fn missing(host: Option<&Host>, service: &ServiceState) -> Option<(&'static str, &'static str)> {
    let has = |program: &str| service.software.utilities.iter().any(|found| found == program);
    let version = service.software.version?;
    if has("curl") {
        return None;
    }
    if is_identified_by_key(&service.settings, TlsSide::Client)
        || is_identified_by_key(&service.settings, TlsSide::Peer)
    {
        return Some(("no curl (etcd's certificate is self-signed, and only curl can pin its key)", "curl"));
    }
    if version.log_level_needs_restart() {
        let found = service.software.tools.contains_key("etcdctl");
        return (!found).then_some(("neither curl nor etcdctl", "curl or etcdctl"));
    }
    let advertised = service.setting("advertise-client-urls");
    let url = advertised.or_else(|| host?.client_url.as_deref()).unwrap_or_default();
    let (other, lacks, wants) = if url.trim_start().starts_with("https:") {
        ("openssl", "neither curl nor openssl", "curl or openssl")
    } else {
        ("bash", "neither curl nor bash", "curl")
    };
    (!has(other)).then_some((lacks, wants))
}

impl Condition for LogLevelRevertible {
    fn describe(&self, context: &StepContext<'_>) -> String {
        let of = hosts_or_default(&self.of, context).join(", ");
        format!("{of} can turn debug logging off without this machine")
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        for (host, service) in observations.query_hosts(hosts_or_default(&self.of, context), &op::InspectService) {
            let service = service?;
            // A stopped etcd is left alone.
            if !service.is_active() {
                continue;
            }

            let lacks_level = |version: &Version| !version.has_log_level_api() && !version.log_level_needs_restart();
            if let Some(version) = service.software.version.filter(lacks_level) {
                return refuse(
                    format!("{host} has etcd {version}, and setting the log level needs 2.2 or newer"),
                    Hint::when("read the log at its present level", etcdops("logs").arg(host)),
                );
            }

            // From 3.5 on, only the running process shows its log level.
            let by_process = service.software.version.is_none_or(Version::log_level_needs_restart);
            if let Some(reason) = &service.process.read_error
                && by_process
            {
                return Err(Unmet::Unknown(format!("{host}: {reason}")));
            }

            if let Some(container) = &service.config.container
                && service.software.version.is_none()
            {
                return refuse(
                    format!("the tag of the image {} on {host} is not a full etcd version", container.image),
                    Hint::repair(format!("use a tag such as v3.5.21 on {host}")).and_run(same_command()),
                );
            }
            if let Some(program) = service.wrapper()
                && service.software.version.is_none()
            {
                return refuse(
                    format!("the unit on {host} starts {program}, which chooses etcd's log level itself"),
                    Hint::after(
                        Hint::repair("set --log-level=debug there by hand, then"),
                        etcdops("restart").arg(host),
                    ),
                );
            }

            if let Some((lacks, wants)) = missing(context.cluster.host(host), service) {
                return refuse(
                    format!(
                        "{host} has {lacks}: its timer could not reset the level, and etcd would log at debug level until it is reset by hand"
                    ),
                    Hint::repair(format!("install {wants} on {host}")).and_run(same_command()),
                );
            }
        }
        Ok("the required tools are installed".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::{ActiveState, ProcessState, SoftwareState, UnitState};
    use crate::host::settings::Setting;
    use crate::host::settings::SettingFrom;
    use crate::op::Observation;
    use crate::op::host::HostResponse;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::membership::tests::with_context;

    #[test]
    fn process_must_be_readable_to_verify_the_log_level() {
        let judged = |version: Version| {
            let service = ServiceState {
                unit: UnitState { active: ActiveState::Active, ..UnitState::default() },
                software: SoftwareState {
                    version: Some(version),
                    utilities: vec!["curl".to_owned()],
                    ..SoftwareState::default()
                },
                process: ProcessState {
                    main_pid: Some(41),
                    read_error: Some("cannot be read".to_owned()),
                    ..ProcessState::default()
                },
                ..ServiceState::default()
            };
            let observations = [Observation::Host(HostResponse::Service(Box::new(service)))];
            let condition = LogLevelRevertible { of: vec!["etcd-1".to_owned()] };
            let mut verdict = None;
            with_context(|context| verdict = Some(condition.evaluate_with(context, &observations)));
            verdict.unwrap()
        };
        let Err(Unmet::Unknown(reason)) = judged(Version::new(3, 5, 30)) else {
            panic!("the restart would be made, and never be proved");
        };
        assert_eq!(reason, "etcd-1: cannot be read");
        assert!(judged(Version::new(3, 4, 23)).is_ok());
    }

    #[test]
    fn a_script_that_starts_etcd_is_not_overridden() {
        let judged = |active: &str| {
            let service = ServiceState {
                unit: UnitState {
                    exists: true,
                    active: active.into(),
                    exec_start: vec!["/opt/etcd/run.sh".to_owned()],
                    ..UnitState::default()
                },
                ..ServiceState::default()
            };
            let observations = [Observation::Host(HostResponse::Service(Box::new(service)))];
            let condition = LogLevelRevertible { of: vec!["etcd-1".to_owned()] };
            let mut verdict = None;
            with_context(|context| verdict = Some(condition.evaluate_with(context, &observations)));
            verdict.unwrap()
        };
        assert!(matches!(judged("active"), Err(Unmet::Failed { detail, .. }) if detail.contains("/opt/etcd/run.sh")));
        assert!(judged("inactive").is_ok(), "it is left alone");
    }

    #[test]
    fn a_stopped_etcd_needs_no_program() {
        let judged = |active: &str| {
            let version = Some(Version::new(3, 5, 30));
            let service = ServiceState {
                unit: UnitState { active: active.into(), ..UnitState::default() },
                software: SoftwareState { version, ..SoftwareState::default() },
                ..ServiceState::default()
            };
            let observations = [Observation::Host(HostResponse::Service(Box::new(service)))];
            let mut verdict = None;
            with_context(|context| {
                verdict =
                    Some(LogLevelRevertible { of: vec!["etcd-1".to_owned()] }.evaluate_with(context, &observations));
            });
            verdict.unwrap()
        };
        assert!(
            matches!(judged("active"), Err(Unmet::Failed { detail, .. }) if detail.contains("neither curl nor etcdctl"))
        );
        assert!(judged("inactive").is_ok());
    }

    #[test]
    fn resetting_the_log_level_needs_a_suitable_program() {
        let lacks = |version: Version, scheme: &str, programs: &[&str], etcdctl: bool| {
            let url = Setting { value: format!("{scheme}://a:2379"), from: SettingFrom::Process };
            let service = ServiceState {
                software: SoftwareState {
                    version: Some(version),
                    utilities: programs.iter().map(|name| (*name).to_owned()).collect(),
                    tools: etcdctl.then(|| ("etcdctl".to_owned(), version)).into_iter().collect(),
                    ..SoftwareState::default()
                },
                settings: [("advertise-client-urls".to_owned(), url)].into(),
                ..ServiceState::default()
            };
            missing(None, &service).is_some()
        };
        let (old, new) = (Version::new(3, 4, 23), Version::new(3, 5, 30));
        for version in [old, new] {
            assert!(!lacks(version, "https", &["curl"], false));
            assert!(lacks(version, "https", &[], false));
        }
        assert!(!lacks(old, "https", &["openssl"], true));
        assert!(!lacks(old, "http", &["bash"], true));
        assert!(lacks(old, "https", &["bash"], true), "etcdctl cannot set the level");
        assert!(lacks(old, "http", &["openssl"], true), "openssl speaks TLS only");
        assert!(!lacks(new, "https", &[], true));
        assert!(lacks(new, "https", &["openssl", "bash"], false));
    }

    #[test]
    fn only_curl_recognises_a_certificate_without_a_ca() {
        let service = |auto: &str, programs: &[&str]| {
            let setting = Setting { value: auto.to_owned(), from: SettingFrom::Process };
            ServiceState {
                software: SoftwareState {
                    version: Some(Version::new(3, 5, 30)),
                    utilities: programs.iter().map(|name| (*name).to_owned()).collect(),
                    tools: [("etcdctl".to_owned(), Version::new(3, 5, 30))].into(),
                    ..SoftwareState::default()
                },
                settings: [("peer-auto-tls".to_owned(), setting)].into(),
                ..ServiceState::default()
            }
        };
        assert!(missing(None, &service("false", &[])).is_none());
        assert!(missing(None, &service("true", &["curl"])).is_none());
        assert_eq!(missing(None, &service("true", &["openssl"])).unwrap().1, "curl");
    }
}
