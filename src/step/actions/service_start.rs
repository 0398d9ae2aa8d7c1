//! The action `service.start`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::hint::{Hint, etcdops};
use crate::base::printable::escape_line;
use crate::cluster::host::ServiceKind;
use crate::cluster::model::Model;
use crate::host::service::ServiceState;
use crate::op::{self, Call, Observations};
use crate::step::condition::progress::WaitContext;
use crate::step::effects::ServiceEffect;
use crate::step::explain::{describe_exit, fill_member_hint, specific_cause};
use crate::step::{
    Action, ActionKind, Brief, Effects, Invocation, NotDone, Output, Probe, StepContext, not_yet, observation,
};

/// The step fails after this many restarts, even if the cause is unknown.
const MAX_RESTARTS: u32 = 3;

/// Starts etcd without waiting for quorum. Use `expect` to wait for a healthy member. Missing directories that the unit
/// needs are created first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ServiceStart {
    /// Lift the fence first.
    pub unfence: bool,
    /// Also enable the unit at boot.
    pub enable: bool,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<ServiceStart>("service.start")
    .with_outputs(&[Output::text("invocation", "The ID of this start of the service.")]);

/// The action that reverts a fence.
pub fn unfence_and_start() -> Invocation {
    Invocation { name: KIND.name.to_owned(), with: json!({ "unfence": true }) }
}

impl ServiceStart {
    fn start(&self, context: &StepContext<'_>, unfence: bool) -> Call {
        let enable = self.enable;
        observation::host_call(context, op::Start { enable, unfence })
    }
}

impl Action for ServiceStart {
    fn effects(&self) -> Effects {
        ServiceEffect::Starts { unfence: self.unfence, enable: self.enable }.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("start etcd")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        let mut text = "start etcd".to_owned();
        if self.unfence {
            text = "unfence and start etcd".to_owned();
        }
        if self.enable {
            text.push_str(", and enable it at boot");
        }
        text
    }

    fn apply_to_model(&self, context: &StepContext<'_>, model: &mut Model) -> Result<(), String> {
        if let Some(member) = model.on_host_mut(context.host_name()) {
            member.up = true;
        }
        model.stopped.remove(context.host_name());
        Ok(())
    }

    fn probe(&self, context: &StepContext<'_>, before: Option<&Value>, observations: &Observations) -> Probe {
        let service = observation::require_unit(context, observations)?;
        if service.changes.fenced && !self.unfence {
            return Err(NotDone::Refused {
                reason: "etcd is fenced by an unfinished or abandoned run".to_owned(),
                hint: Hint::when("To unfence it if no data would be lost", etcdops("recover").arg("--start")),
            });
        }
        if service.changes.fenced {
            return not_yet("fenced");
        }
        if self.enable && service.unit.enabled == Some(false) {
            return not_yet("not enabled");
        }
        if service.is_active()
            && service.process.main_pid.is_some()
            && service.storage.directories.to_create().is_empty()
        {
            return Ok(json!({ "invocation": service.unit.invocation }));
        }
        check_start_failure(context, observations, service, before)?;
        not_yet(describe_pending_start(context, service))
    }

    fn quick_probe(
        &self,
        context: &StepContext<'_>,
        before: Option<&Value>,
        observations: &Observations,
    ) -> Option<Probe> {
        // Only an inspection shows whether the directories exist now.
        if before?["creates_directories"] == true {
            return None;
        }

        let status = observations.unit(context.host_name()).ok()?;
        let must_enable = self.enable && status.unit.enabled == Some(false);
        let is_done = status.unit.exists && !status.fenced && !must_enable && status.is_running();
        is_done.then(|| Ok(json!({ "invocation": status.unit.invocation })))
    }

    fn capture_before(&self, context: &StepContext<'_>, observations: &Observations) -> Value {
        let Ok(service) = observations.service(context.host_name()) else { return Value::Null };
        if service.storage.directories.to_create().is_empty() {
            json!({ "invocation": service.unit.invocation })
        } else {
            json!({ "invocation": service.unit.invocation, "creates_directories": true })
        }
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let service = observations.service(context.host_name()).ok()?;
        (self.unfence || !service.changes.fenced).then(|| match op::MakeDirectories::for_service(service, |_| true) {
            Some(create) => observation::host_call(context, create),
            None => self.start(context, service.changes.fenced),
        })
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        vec![self.start(context, self.unfence)]
    }
}

/// The state of a service that has not started yet, with the reason if it is in a restart loop.
pub(crate) fn describe_pending_start(context: &StepContext<'_>, service: &ServiceState) -> String {
    match service.describe_pod_state() {
        Some(state) => state,
        None if service.is_restarting() => format!("etcd keeps exiting{}", describe_exit(service, context.host_name())),
        None => format!("unit is {}", service.unit.active),
    }
}

/// Whether systemd keeps restarting an etcd that is not expected to recover.
fn is_permanent_crash_loop(service: &ServiceState) -> bool {
    let by_systemd = matches!(service.kind, ServiceKind::Systemd | ServiceKind::Container);
    let is_permanent = || specific_cause(service, false).is_some_and(|cause| cause.is_permanent);
    by_systemd
        && service.is_restarting()
        && !service.start_timed_out()
        && (service.unit.restarts >= MAX_RESTARTS || is_permanent())
}

/// Refuses to continue if this step has requested a start, but systemd has dropped it or etcd has exited again.
pub(crate) fn check_start_failure(
    context: &StepContext<'_>,
    latest: &Observations,
    service: &ServiceState,
    before: Option<&Value>,
) -> Result<(), NotDone> {
    let creates_directories = before.is_some_and(|before| before["creates_directories"] == true);
    if creates_directories && context.attempts < 2 {
        return Ok(());
    }

    let before = before.and_then(|before| before.get("invocation"));
    let is_new =
        |before: &Value| service.unit.invocation.is_some() && before.as_str() != service.unit.invocation.as_deref();
    let host = context.host_name();
    if !before.is_some_and(is_new) {
        // A resumed run has no earlier observation until it repeats the start.
        let dropped = service.start_not_attempted().filter(|_| context.attempts > 0 && before.is_some());
        return match dropped.filter(|_| observation::last_call_succeeded(context, latest)) {
            Some(line) => Err(NotDone::Refused {
                reason: format!("systemd did not start etcd. Log: {}", escape_line(line)),
                hint: Hint::repair(format!("on {host}, meet the dependencies and conditions of the unit")),
            }),
            None => Ok(()),
        };
    }

    if service.is_active() && !is_permanent_crash_loop(service) {
        return Ok(());
    }

    if service.was_stopped_on_request() {
        return Err(NotDone::Interference(format!(
            "etcd was stopped after it started. Find out who or what stopped it on {host}"
        )));
    }

    let (ending, cause) = WaitContext { context, latest, periodic: latest }.explain_exit(host, service);
    let reason = format!("etcd exited after it started{ending}");
    Err(match cause {
        Some(cause) => NotDone::Refused { reason, hint: fill_member_hint(&cause.hint, host, host) },
        None => NotDone::Conflict(reason),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::{ActiveState, Directories, LogExcerpts, NewDirectory, UnitState};
    use crate::op::Observation;
    use crate::op::host::HostResponse;
    use crate::step::membership::tests::{ActionTestExt, with_host_context};

    fn probed(service: &ServiceState, before: &Value, attempts: u32) -> Probe {
        let observations = [Observation::Host(HostResponse::Service(Box::new(service.clone())))];
        let mut probe = None;
        with_host_context("etcd-1", |context| {
            probe = Some(ServiceStart::default().probe_with(
                &StepContext { attempts, ..*context },
                Some(before),
                &observations,
            ));
        });
        probe.unwrap()
    }

    fn looping(line: &str, restarts: u32) -> ServiceState {
        ServiceState {
            unit: UnitState {
                exists: true,
                active: ActiveState::Activating,
                sub: "auto-restart".to_owned(),
                invocation: Some("new".to_owned()),
                restarts,
                ..UnitState::default()
            },
            logs: LogExcerpts { last: vec![line.to_owned()], ..LogExcerpts::default() },
            ..ServiceState::default()
        }
    }

    const CHDIR: &str = "etcd.service: Main process exited, code=exited, status=200/CHDIR";

    #[test]
    fn a_restart_loop_fails_the_start_with_its_reason() {
        let before = json!({ "invocation": "old" });
        for (line, restarts, fails, expected) in
            [(CHDIR, 0, true, "200/CHDIR"), ("odd", 1, false, "odd"), ("odd", MAX_RESTARTS, true, "odd")]
        {
            match probed(&looping(line, restarts), &before, 1) {
                Err(NotDone::Conflict(reason) | NotDone::Refused { reason, .. }) if fails => {
                    assert!(reason.contains(expected), "{reason}");
                }
                Err(NotDone::NotYet(reason)) if !fails => assert!(reason.contains(expected), "{reason}"),
                other => panic!("{line}: {other:?}"),
            }
        }
    }

    #[test]
    fn a_failure_from_before_the_directories_existed_does_not_count() {
        let before = json!({ "invocation": "old", "creates_directories": true });
        assert!(matches!(probed(&looping(CHDIR, 9), &before, 1), Err(NotDone::NotYet(_))));
        let missing = vec![NewDirectory { path: "/data".to_owned(), is_private: true }];
        let directories = Directories { missing, ..Directories::default() };
        let mut doomed = looping(CHDIR, 9);
        doomed.process.main_pid = Some(7);
        doomed.unit.sub = "start".to_owned();
        doomed.storage.directories = directories;
        assert!(matches!(probed(&doomed, &before, 0), Err(NotDone::NotYet(_))));
    }
}
