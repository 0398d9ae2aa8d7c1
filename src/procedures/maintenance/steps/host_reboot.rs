//! The action `host.reboot`. The reboot is verified by a change of the kernel's boot ID.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::cluster::model::Model;
use crate::op::host::{BOOT_ID, DetachedState, Tag};
use crate::op::{self, Call, CallError, Observations, QueryResult, Rejection};
use crate::step::effects::ServiceEffect;
use crate::step::{Action, ActionKind, Brief, Effects, Output, Probe, StepContext, not_yet, observation};

/// Reboots the host and waits for a new boot ID. The step fails if the host is not back by `within`, and can then be
/// resumed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HostReboot {
    /// etcd starts at boot. Otherwise the member stays down until `service.start`.
    #[serde(default = "crate::step::default_true")]
    pub starts_etcd: bool,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<HostReboot>("host.reboot")
    .with_outputs(&[Output::text("boot", "The kernel's new boot ID.")]);

/// Servers with much memory and many disks take minutes before the kernel even starts.
const TIMEOUT: Span = Span::seconds(900);

/// The ID of the present boot.
fn boot<'s>(context: &StepContext<'_>, observations: &'s Observations) -> Result<&'s str, String> {
    let text = observations.stat(context.host_name(), BOOT_ID)?.content.as_deref();
    let id = text.map(str::trim).filter(|id| !id.is_empty());
    id.ok_or_else(|| format!("the host has no {BOOT_ID}"))
}

/// The state of this step's last reboot request on the host. `None`: the step has made no request.
fn request<'s>(context: &StepContext<'_>, observations: &'s Observations) -> Option<QueryResult<'s, DetachedState>> {
    let tag = Tag::new(context.run, context.step, Some(context.host_name()), context.last_attempt);
    (context.attempts > 0).then(|| observations.query_host(context.host_name(), op::Detached { tag }))
}

/// Whether the request has reached the host and was not refused. The shutdown often kills the request before it records an exit status.
fn is_accepted(request: &DetachedState) -> bool {
    match request {
        DetachedState::Absent => false,
        DetachedState::Running { .. } | DetachedState::Vanished => true,
        DetachedState::Ended(ran) => ran.code == 0,
    }
}

impl Action for HostReboot {
    fn effects(&self) -> Effects {
        ServiceEffect::Reboots { starts_etcd: self.starts_etcd }.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("reboot")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "reboot the host, and wait until it is back".to_owned()
    }

    fn apply_to_model(&self, context: &StepContext<'_>, model: &mut Model) -> Result<(), String> {
        if !self.starts_etcd
            && let Some(member) = model.on_host_mut(context.host_name())
        {
            member.up = false;
            model.stopped.insert(context.host_name().to_owned());
        }
        Ok(())
    }

    fn probe(&self, context: &StepContext<'_>, before: Option<&Value>, observations: &Observations) -> Probe {
        let host = context.host_name();
        let now = boot(context, observations);
        let request = request(context, observations);
        let Some(first) = before.and_then(|before| before.get("boot")?.as_str()) else {
            now?;
            return not_yet("not rebooted yet");
        };
        match (now, request) {
            (Ok(now), _) if first != now => Ok(json!({ "boot": now })),
            (Err(reason), _) => not_yet(format!("{host} has not come back yet: {reason}")),
            (_, Some(Err(error))) => not_yet(format!("{host} has not come back yet: {error}")),
            (_, Some(Ok(request))) if is_accepted(request) => {
                not_yet(format!("{host} has not come back yet: it accepted the reboot and is still shutting down"))
            }
            _ => not_yet(format!("{host} has not rebooted yet")),
        }
    }

    /// A host stays reachable while it shuts down, for example for the seconds that etcd waits for its watchers, but starts nothing new.
    fn is_in_progress(&self, context: &StepContext<'_>, observations: &Observations) -> bool {
        request(context, observations)
            .is_some_and(|request| request.map_or_else(CallError::is_connection_fault, is_accepted))
    }

    fn capture_before(&self, context: &StepContext<'_>, observations: &Observations) -> Value {
        boot(context, observations).map_or(Value::Null, |boot| json!({ "boot": boot }))
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let boot_id = boot(context, observations).ok()?.to_owned();
        Some(observation::host_call(context, op::Reboot { boot_id }))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        let boot_id = String::new();
        vec![observation::host_call(context, op::Reboot { boot_id })]
    }

    /// The operation names the boot that it ends, so that a repeated one never reboots the host again.
    fn is_repeatable(&self) -> bool {
        true
    }

    /// A host that was already shutting down refuses connections, and its systemd refuses to start units.
    fn is_temporary(&self, error: &CallError) -> bool {
        error.is_connection_fault() || error.is(Rejection::ShutdownInProgress)
    }

    fn default_timeout(&self) -> Span {
        TIMEOUT
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::host::{HostResponse, PathState, RunOutput};
    use crate::op::{Fault, Observation};
    use crate::step::NotDone;
    use crate::step::membership::tests::{ActionTestExt, with_context};

    fn boot_observation(boot: &str) -> Observation {
        Observation::Host(HostResponse::Stat(PathState { content: Some(format!("{boot}\n")), ..PathState::default() }))
    }

    #[test]
    fn only_another_boot_is_the_end_and_silence_is_waited_for_once_it_began() {
        let gone = || Observation::Failed(CallError::new(Fault::Connect, "look", "etcd-1", "No route to host"));
        let before = json!({ "boot": "a" });
        with_context(|context| {
            let reboot = HostReboot { starts_etcd: true };
            let probe = |before: Option<&Value>, observation| reboot.probe_with(context, before, &[observation]);
            assert!(matches!(probe(None, gone()), Err(NotDone::Unknown(_))));
            assert!(matches!(probe(None, boot_observation("a")), Err(NotDone::NotYet(_))));
            assert!(
                matches!(probe(Some(&before), gone()), Err(NotDone::NotYet(reason)) if reason.contains("has not come back"))
            );
            assert!(
                matches!(probe(Some(&before), boot_observation("a")), Err(NotDone::NotYet(reason)) if reason.contains("has not rebooted"))
            );
            assert_eq!(probe(Some(&before), boot_observation("b")), Ok(json!({ "boot": "b" })));
            assert_eq!(reboot.call_with(context, &[gone()]), None);
        });
    }

    #[test]
    fn the_request_is_repeated_only_if_the_host_has_not_accepted_it() {
        let state = |state| Observation::Host(HostResponse::Detached(state));
        let exited =
            |code| state(DetachedState::Ended(RunOutput { code, stdout: String::new(), stderr: String::new() }));
        let failed = |fault| Observation::Failed(CallError::new(fault, "look", "etcd-1", "failed"));
        let reboot = HostReboot { starts_etcd: true };
        with_context(|context| {
            assert!(!reboot.is_in_progress(context, &Observations::default()), "nothing was requested");
            let context = StepContext { attempts: 1, last_attempt: 1, ..*context };
            for (request, waits) in [
                (state(DetachedState::Vanished), true),
                (state(DetachedState::Running { seconds: 1 }), true),
                (exited(0), true),
                (failed(Fault::Connect), true),
                (state(DetachedState::Absent), false),
                (exited(1), false),
                (failed(Fault::Sudo), false),
            ] {
                let responses: Observations =
                    reboot.queries(&context).into_iter().zip([boot_observation("a"), request.clone()]).collect();
                assert_eq!(reboot.is_in_progress(&context, &responses), waits, "{request:?}");
            }
        });
    }
}
