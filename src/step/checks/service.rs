//! The condition `service`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::next_start::refuse_directories;
use crate::base::hint::{Hint, etcdops};
use crate::base::quote::join;
use crate::cluster::model::Model;
use crate::host::service::{Absence, DirectoryObstacle, ServiceState, find_override_conflict};
use crate::host::settings::ConfigState;
use crate::host::settings::next_start::needs::UnitFault;
use crate::op::{Observations, Query};
use crate::step::StepContext;
use crate::step::condition::progress::{WaitContext, WaitProgress};
use crate::step::condition::{Condition, ConditionKind, HostParameter, Unmet, Verdict, refuse, refuse_without_hint};
use crate::step::explain::fill_member_hint;

/// Checks the state of etcd's unit on a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ServiceIs {
    /// The host; default: the step's.
    #[schemars(extend("x-host" = true))]
    pub on: Option<String>,
    /// The unit exists.
    pub exists: Option<bool>,
    /// etcd is running. `false` requires an inactive unit, unused directories and closed ports.
    pub running: Option<bool>,
    /// The data directory is absent or empty.
    pub data_dir_empty: Option<bool>,
    /// etcd's user can create its data and WAL directories.
    pub may_begin: bool,
    /// The host is fenced by etcdops.
    pub fenced: Option<bool>,
    /// Settings that the running process must have, such as `log-level: debug`.
    pub runs_with: BTreeMap<String, String>,
    /// Settings that the running process must not have, such as `force-new-cluster`.
    pub runs_without: Vec<String>,
    /// Settings that must be the same in the running process and the unit, even if unset.
    pub runs_as_configured: Vec<String>,
    /// The override with this name exists.
    #[serde(rename = "override")]
    pub with_override: Option<String>,
    /// The override with this name does not exist.
    pub no_override: Option<String>,
    /// An override with this name would take precedence over all existing ones.
    pub may_override: Option<String>,
}

pub const KIND: ConditionKind =
    ConditionKind::new::<ServiceIs>("service").defaults_to_step_host(HostParameter::One("on"));

impl ServiceIs {
    fn host<'a>(&'a self, context: &'a StepContext<'_>) -> &'a str {
        self.on.as_deref().unwrap_or_else(|| context.host_name())
    }

    /// Whether the condition asks only that etcd is running.
    fn asks_only_if_running(&self) -> bool {
        *self == Self { on: self.on.clone(), running: Some(true), ..Self::default() }
    }
}

impl Condition for ServiceIs {
    fn describe(&self, context: &StepContext<'_>) -> String {
        let mut parts = Vec::new();
        for (wanted, yes, no) in [
            (self.exists, "has the unit", "has no such unit"),
            (self.running, "runs etcd", "is stopped"),
            (self.data_dir_empty, "has an empty data directory", "has data"),
            (self.fenced, "is fenced", "is not fenced"),
        ] {
            parts.extend(wanted.map(|wanted| if wanted { yes } else { no }.to_owned()));
        }
        if self.may_begin {
            parts.push("lets etcd create its data and its log in their places".to_owned());
        }
        parts.extend(self.runs_with.iter().map(|(name, value)| format!("runs with {name} {value}")));
        parts.extend(self.runs_without.iter().map(|name| format!("runs without {name}")));
        let as_configured = self.runs_as_configured.iter();
        parts.extend(as_configured.map(|name| format!("runs with {name} as its unit configures it")));
        parts.extend(self.with_override.iter().map(|name| format!("has the override {name}")));
        parts.extend(self.no_override.iter().map(|name| format!("has no override {name}")));
        parts.extend(self.may_override.iter().map(|name| format!("would apply the override {name}")));
        format!("{} {}", self.host(context), parts.join(", "))
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let host = self.host(context);
        // The service is inspected only to find out why etcd is not running.
        if self.asks_only_if_running() && !observations.has(&Query::service(host)) {
            let status = observations.unit(host)?;
            if status.unit.is_active() {
                return Ok(format!("{host}: unit is {}", status.unit.active));
            }
        }

        let service = observations.service(host)?;
        let fail = |saw: String| refuse_without_hint(format!("{host}: {saw}"));

        let hides_data = self.data_dir_empty == Some(false) && service.storage.data_dir.is_none();
        let needs_unit = self.exists == Some(true) || self.may_begin || hides_data;
        if needs_unit && let Some(reason) = service.masked_unit_error() {
            return fail(reason);
        }
        match self.exists {
            Some(true) if !service.unit.exists => {
                let unnamed =
                    || add_kubeadm_hint(refuse_missing_unit(context, host, &service.config), host, &service.config);
                return refuse_not_installed(host, observations).unwrap_or_else(unnamed);
            }
            Some(false) if service.unit.exists => return fail("the unit is there".to_owned()),
            _ if self.may_begin && !service.unit.exists => return refuse_missing_unit(context, host, &service.config),
            _ => {}
        }

        match (self.running, service.not_stopped_reason()) {
            (Some(true), _) if !service.is_active() => return fail(format!("unit is {}", service.unit.active)),
            (Some(false), Some(reason))
                if service.is_active() && observations.cluster().is_ok_and(|now| now.is_new_on(host)) =>
            {
                return refuse(format!("{host}: may still be running: {reason}"), etcdops("stop").arg(host));
            }
            (Some(false), Some(reason)) => return fail(format!("may still be running: {reason}")),
            _ => {}
        }

        let empty = service.storage.data_dir_empty || !service.storage.data_dir_exists;
        if self.data_dir_empty.is_some_and(|wanted| wanted != empty) {
            let directory = service.storage.data_dir.clone().unwrap_or_default();
            return fail(format!("{directory} is {}", if empty { "empty" } else { "not empty" }));
        }
        if self.may_begin
            && let Some(refusal) = refuse_fresh_start(host, service)
        {
            return refusal;
        }

        if self.fenced.is_some_and(|wanted| wanted != service.changes.fenced) {
            return fail(if service.changes.fenced {
                "it is fenced".to_owned()
            } else {
                "it is not fenced".to_owned()
            });
        }
        if let Some(saw) = self.find_settings_mismatch(service) {
            return fail(saw);
        }

        if let Some(name) = &self.may_override
            && let Some(reason) = find_override_conflict(&service.changes.overrides, name)
        {
            return refuse(
                format!("{host}: {reason}"),
                Hint::when("resume or abandon the run that fenced it", etcdops("runs list")),
            );
        }
        if self.checks_process_settings()
            && let Some(reason) = &service.process.read_error
        {
            return Err(Unmet::Unknown(format!("{host}: {reason}")));
        }
        Ok(format!("{host}: unit is {}", service.unit.active))
    }

    fn causes_other_refusals(&self, context: &StepContext<'_>, observations: &Observations) -> bool {
        self.exists == Some(true) && refuse_not_installed(self.host(context), observations).is_some()
    }

    /// If the unit has ended and systemd does not start it again, the wait ends early.
    fn progress(
        &self,
        context: &StepContext<'_>,
        latest: &Observations,
        periodic: &Observations,
    ) -> Option<WaitProgress> {
        let unit = latest.service(self.host(context)).ok().filter(|_| self.running == Some(true))?;
        Some(WaitProgress::for_member(
            WaitContext { context, latest, periodic },
            self.host(context),
            [None, None],
            Some(unit),
        ))
    }

    fn awaited_hosts(&self, context: &StepContext<'_>, _model: &Model) -> Vec<String> {
        (self.running == Some(true)).then(|| self.host(context).to_owned()).into_iter().collect()
    }

    fn evaluate_on_model(&self, context: &StepContext<'_>, model: &Model) -> Option<Verdict> {
        let host = self.host(context);
        let only_whether_it_runs =
            Self { on: self.on.clone(), exists: self.exists, running: self.running, ..Self::default() };
        let stopped_by_then = model.stopped.contains(host) && self.exists != Some(false) && self.running == Some(false);
        (stopped_by_then && *self == only_whether_it_runs)
            .then(|| Ok(format!("{host}: this plan has stopped it by then")))
    }
}

/// The refusal for a host whose data directory is unknown.
pub(crate) fn refuse_unknown_data_dir(host: &str, service: &ServiceState) -> Option<Verdict> {
    let doubt = service.data_dir_doubt()?;
    Some(refuse(format!("{host}: {}", doubt.message), Hint::repair(format!("on {host}: {}", doubt.remedy))))
}

/// The refusal for a host on which etcd could not start with new data.
fn refuse_fresh_start(host: &str, service: &ServiceState) -> Option<Verdict> {
    if let Some(refusal) = refuse_unknown_data_dir(host, service) {
        return Some(refusal);
    }
    if let Some(obstacle) = &service.storage.directories.obstacle {
        return Some(refuse_directories(host, service, obstacle));
    }

    let needs = &service.start_environment.needs;
    // A command of the unit may create the account.
    if let Some(UnitFault::NoAccount(account)) = needs.unit.as_ref().filter(|_| !needs.prepared) {
        let saw = format!("{host}: the unit's {account} does not exist");
        return Some(refuse(saw, Hint::repair(format!("create the {account} on {host}"))));
    }

    let reason = service.storage.create_data_error.as_ref()?;
    let data = service.storage.data_dir.clone()?;
    let user = service.unit.user.as_deref().unwrap_or("root");
    let hint = match service.storage.data_dir_link.clone() {
        Some(link) if !service.storage.data_dir_exists => {
            format!("on {host}: {}", DirectoryObstacle::DanglingLink { link, target: data }.remedy(user))
        }
        _ if service.storage.wal_dir.is_none() => {
            format!("on {host}: {}", join(["install", "-d", "-m", "700", "-o", user, &data]))
        }
        _ => "create a directory there that etcd's user owns, and point the setting at a subdirectory of it".to_owned(),
    };
    Some(refuse(format!("{host}: {reason}"), Hint::repair(hint)))
}

/// How to prepare a kubeadm control plane node, even without an API server. The commands only write the manifest, and
/// etcdops starts etcd.
const KUBEADM_HINT: &str = "while the API server works, `kubeadm join … --control-plane` adds the host, its etcd included (remove a dead member first); otherwise copy ca.crt \
    and ca.key from /etc/kubernetes/pki/etcd of a member to the same directory there, and run on HOST: kubeadm init phase certs etcd-server && \
    kubeadm init phase certs etcd-peer && kubeadm init phase certs etcd-healthcheck-client && \
    KUBEADM_INIT_DRYRUN_DIR=FOLDER.etcdops kubeadm init phase etcd local --dry-run";

fn kubeadm_hint(host: &str, manifest_dir: &str) -> Hint {
    Hint::repair(KUBEADM_HINT.replace("HOST", host).replace("FOLDER", manifest_dir))
}

/// The refusal for a host without etcd, if installing a unit is not the remedy: it is a kubeadm node, or still has a member.
fn refuse_not_installed(host: &str, observations: &Observations) -> Option<Verdict> {
    let service = observations.service(host).ok()?;
    let absence = service.find_absence()?;
    let observed = observations.cluster().ok().filter(|observed| observed.quorum_verified)?;
    let has_member = observed.on_host(host).is_some_and(|row| row.member.is_some());
    let hint = match (absence, has_member) {
        (Absence::NotInstalled, false) => return None,
        (Absence::Reset, false) => {
            let directory =
                service.config.missing_files.first().and_then(|manifest| Some(manifest.rsplit_once('/')?.0));
            kubeadm_hint(host, directory.unwrap_or("/etc/kubernetes/manifests"))
        }
        _ => fill_member_hint(&absence.hint(), host, host),
    };
    Some(refuse(format!("{host}: {}", absence.text()), hint))
}

/// Adds the kubeadm commands to a refusal. Only `exists` does this, because other conditions refuse the same host as well.
fn add_kubeadm_hint(verdict: Verdict, host: &str, config: &ConfigState) -> Verdict {
    match (verdict, config.missing_files.first().and_then(|manifest| manifest.rsplit_once('/'))) {
        (Err(Unmet::Failed { detail, .. }), Some((dir, _))) => refuse(detail, kubeadm_hint(host, dir)),
        (verdict, _) => verdict,
    }
}

/// Refuses a host without the unit. Nothing else is checked then, because etcd may be there under another name.
pub(crate) fn refuse_missing_unit(context: &StepContext<'_>, host: &str, config: &ConfigState) -> Verdict {
    if let Some(manifest) = config.missing_files.first() {
        let saw = format!("{host}: kubelet has no manifest of etcd ({manifest})");
        return refuse_without_hint(saw);
    }
    let is_container = context.cluster.host(host).is_some_and(|host| host.service.container().is_some());
    if let Some(reason) = config.missing_container_error().filter(|_| is_container) {
        return refuse(format!("{host}: {}", reason.message), Hint::repair(format!("on {host}: {}", reason.remedy)));
    }
    let unit = context.cluster.host(host).map_or("etcd", |host| host.service.unit.as_str());
    refuse(
        format!("{host}: there is no unit `{unit}`"),
        Hint::repair(format!(
            "install etcd on {host}, or name the unit that it has there in the inventory: service: {{unit: …}}"
        )),
    )
}

impl ServiceIs {
    fn checks_process_settings(&self) -> bool {
        !(self.runs_with.is_empty() && self.runs_without.is_empty() && self.runs_as_configured.is_empty())
    }

    fn find_settings_mismatch(&self, service: &ServiceState) -> Option<String> {
        if let Some(name) = self.with_override.as_ref().filter(|name| !service.changes.overrides.contains_key(*name)) {
            return Some(format!("the override {name} is not in place"));
        }
        if let Some(name) = self.no_override.as_ref().filter(|name| service.changes.overrides.contains_key(*name)) {
            return Some(format!("the override {name} is still in place"));
        }

        if self.checks_process_settings() && service.process.main_pid.is_none() {
            return Some("etcd is not running".to_owned());
        }
        if service.process.read_error.is_some() {
            return None;
        }

        let set = |name: &&String| service.setting(name).is_some_and(|value| value != "false");
        if let Some(name) = self.runs_without.iter().find(set) {
            return Some(format!("it still runs with {name}"));
        }

        let found = |name: &String| match service.setting(name) {
            Some(value) => format!("it runs with {name} {value}"),
            None => format!("it runs without {name}"),
        };
        let outdated = |name: &&String| service.is_outdated(name) == Some(true);
        if let Some(name) = self.runs_as_configured.iter().find(outdated) {
            return Some(format!("{}, and its unit configures it otherwise", found(name)));
        }
        let differs = |(name, wanted): &(&String, &String)| service.setting(name) != Some(wanted.as_str());
        self.runs_with.iter().find(differs).map(|(name, _)| found(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::{ActiveState, ChangesState, ProcessState, UnitState};
    use crate::host::settings::{Setting, SettingFrom};
    use crate::op::Observation;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::membership::tests::with_context;

    fn evaluate(condition: &ServiceIs, service: &ServiceState) -> Verdict {
        let condition = ServiceIs { on: Some("etcd-1".to_owned()), ..condition.clone() };
        let observations: Observations =
            [(Query::service("etcd-1"), Observation::Host(service.clone().into()))].into_iter().collect();
        let mut verdict = None;
        with_context(|context| verdict = Some(condition.evaluate(context, &observations, None)));
        verdict.unwrap()
    }

    #[test]
    fn a_wait_for_etcd_inspects_the_service_only_if_the_unit_is_not_active() {
        let runs = ServiceIs { on: Some("etcd-1".to_owned()), running: Some(true), ..ServiceIs::default() };
        with_context(|context| {
            assert_eq!(runs.queries(context), [Query::unit("etcd-1")]);

            for (active, missing) in [("activating", vec![]), ("failed", vec![Query::service("etcd-1")])] {
                let unit = UnitState { active: active.into(), ..UnitState::default() };
                let status = ServiceState { unit, ..ServiceState::default() }.unit_status();
                let mut observations = Observations::default();
                observations.add(Query::unit("etcd-1"), Observation::Host(status.into()));

                assert_eq!(runs.evaluate(context, &observations, None).is_ok(), missing.is_empty(), "{active}");
                assert_eq!(observations.take_missing(), missing, "{active}");
            }
        });
    }

    #[test]
    fn an_override_that_would_have_no_effect_is_refused() {
        let forces = ServiceIs {
            exists: Some(true),
            may_override: Some("force-new-cluster".to_owned()),
            ..ServiceIs::default()
        };
        let beside = |name: &str| ServiceState {
            unit: UnitState { exists: true, ..UnitState::default() },
            changes: ChangesState {
                overrides: BTreeMap::from([(name.to_owned(), BTreeMap::new())]),
                ..ChangesState::default()
            },
            ..ServiceState::default()
        };
        assert!(evaluate(&forces, &beside("debug-log")).is_ok());
        let Err(Unmet::Failed { detail, hint }) = evaluate(&forces, &beside("tuning")) else {
            panic!("it is read after ours");
        };
        assert!(detail.contains("`tuning` is in place") && hint.is_some(), "{detail}");
    }

    #[test]
    fn unreadable_process_has_unknown_settings() {
        let set = |value: &str| Setting { value: value.to_owned(), from: SettingFrom::Process };
        let level = || BTreeMap::from([("log-level".to_owned(), "debug".to_owned())]);
        let conditions = [
            ServiceIs { runs_with: level(), ..ServiceIs::default() },
            ServiceIs { runs_without: vec!["force-new-cluster".to_owned()], ..ServiceIs::default() },
            ServiceIs { runs_as_configured: vec!["log-level".to_owned()], ..ServiceIs::default() },
        ];
        let mut service = ServiceState {
            unit: UnitState { active: ActiveState::Active, ..UnitState::default() },
            process: ProcessState { main_pid: Some(41), ..ProcessState::default() },
            settings: BTreeMap::from([("log-level".to_owned(), set("debug"))]),
            ..ServiceState::default()
        };
        for condition in &conditions {
            assert!(evaluate(condition, &service).is_ok(), "{condition:?}");
        }
        service.process.read_error = Some("it cannot be read: become: sudo".to_owned());
        for condition in &conditions {
            let verdict = evaluate(condition, &service);
            let Err(Unmet::Unknown(reason)) = &verdict else {
                panic!("{condition:?}: {verdict:?}");
            };
            assert_eq!(reason, "etcd-1: it cannot be read: become: sudo");
        }
        let runs = ServiceIs { running: Some(true), ..ServiceIs::default() };
        assert!(evaluate(&runs, &service).is_ok(), "systemd reports it");
    }
}
