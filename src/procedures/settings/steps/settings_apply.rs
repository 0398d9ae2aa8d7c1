//! The action `settings.apply`.
//!
//! The host itself rolls back if etcd exits, so that this does not depend on the connection. Only this machine can tell
//! whether a running member is healthy, so it requests the rollback of a member that stays unhealthy.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::base::hash::sha256_hex;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::observed::MemberHealth;
use crate::host::service::{self, ServiceState, SettingsHint};
use crate::host::settings::ConfigState;
use crate::host::settings::writer::Edit;
use crate::op::host::reconfigure::Reconfiguration;
use crate::op::host::upgrade::SettingsEdit;
use crate::op::host::{Command, FileState};
use crate::op::{self, Call, CallError, Fault, Observations};
use crate::procedures::settings::change::{Change, Rejection};
use crate::procedures::settings::member::MemberChange;
use crate::step::effects::{ServiceEffect, SettingsEffect};
use crate::step::{Action, ActionKind, Brief, Effects, NotDone, Probe, StepContext, not_yet, observation};

/// Edits etcd's settings and restarts it, unless it already runs with them. If the member does not come back, the
/// previous configuration is restored and the step fails.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SettingsApply {
    /// The settings to set, as `NAME=VALUE`.
    #[serde(default)]
    pub set: Vec<String>,
    /// The names of the settings to remove.
    #[serde(default)]
    pub unset: Vec<String>,
    /// The time that etcd has to become healthy. Default: 5m.
    #[serde(default = "default_start_timeout")]
    pub start_timeout: Span,
    /// A procedure has computed the settings, and coordinates those that a rolling restart alone cannot change.
    #[serde(skip)]
    is_structural: bool,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<SettingsApply>("settings.apply");

/// Enough for two restarts that each wait for a slow stop and a slow start.
const CALL_TIMEOUT: Span = Span::seconds(1500);

/// The step outlasts `start_timeout` by this much, so that it can request the rollback.
const RESTORE_MARGIN: Span = Span::seconds(60);

fn default_start_timeout() -> Span {
    Span::seconds(300)
}

/// What the member needs next.
enum Next {
    Nothing,
    Apply(Vec<SettingsEdit>),
    Wait,
    /// With the reason.
    Restore(String),
}

impl From<Rejection> for NotDone {
    fn from(rejection: Rejection) -> Self {
        Self::Conflict(rejection.reason)
    }
}

impl SettingsApply {
    pub(crate) fn structural(set: Vec<String>) -> Self {
        Self { set, unset: Vec::new(), start_timeout: default_start_timeout(), is_structural: true }
    }

    fn change(&self) -> Result<Change, Rejection> {
        if self.is_structural { Change::parse_structural(&self.set) } else { Change::parse(&self.set, &self.unset) }
    }

    fn next(&self, context: &StepContext<'_>, observations: &Observations) -> Result<Next, NotDone> {
        let change = self.change()?;
        let is_restarted = observation::last_call_succeeded(context, observations);
        let member = MemberChange::of(context, context.host_name(), &change, observations)?;
        if member.service.changes.fenced {
            return Err(NotDone::Conflict(
                "etcd is fenced on this host, so a restart would leave it stopped".to_owned(),
            ));
        }
        let edits = member.edits()?;
        // An interrupted call may have edited the files without restarting etcd.
        let may_be_outdated = context.attempts > 0 && !is_restarted && !member.is_process_known();
        if !edits.is_empty() || member.is_outdated() || may_be_outdated {
            return Ok(Next::Apply(edits.into_iter().map(|edit| placed(edit, member.config)).collect()));
        }
        if member.status.is_some_and(|status| status.standing == MemberHealth::Healthy) {
            return Ok(Next::Nothing);
        }
        Ok(match self.failure(&member) {
            None => Next::Wait,
            Some(reason) if is_restarted => Next::Restore(reason),
            Some(_) => Next::Apply(Vec::new()),
        })
    }

    /// Why it is pointless to wait longer for a member that is not healthy.
    fn failure(&self, member: &MemberChange<'_>) -> Option<String> {
        if has_exited(member.service) {
            return Some("etcd exited with the new settings".to_owned());
        }
        let cause = member.status.and_then(|status| status.cause.as_ref());
        let cause = cause.map_or_default(|cause| format!(" ({})", cause.message));
        let is_overdue = member.service.process.age.is_some_and(|age| age >= self.start_timeout.0.as_secs());
        is_overdue.then(|| format!("etcd was not healthy within {} with the new settings{cause}", self.start_timeout))
    }
}

/// The call that restores the configuration from before this step and restarts etcd. Its error reports the outcome.
pub fn rollback(context: &StepContext<'_>, reason: &str) -> Call {
    reconfigure(context, Reconfiguration::Restore { reason: reason.to_owned() })
}

fn reconfigure(context: &StepContext<'_>, change: Reconfiguration) -> Call {
    let id = sha256_hex(context.step.as_bytes()).chars().take(12).collect();
    observation::slow_host_call(context, op::Reconfigure { id, change }, CALL_TIMEOUT)
}

fn has_exited(service: &ServiceState) -> bool {
    service.process.main_pid.is_none() || service.is_in_restart_loop()
}

/// kubelet would restart etcd as soon as its manifest changes, so the new manifest is written next to it.
fn placed(edit: Edit, config: &ConfigState) -> SettingsEdit {
    let is_manifest = config.manifest().is_some_and(|manifest| manifest.target == edit.path);
    match config.pending_manifest.as_ref().filter(|_| is_manifest) {
        Some(later) => SettingsEdit {
            path: later.path.clone(),
            expected: FileState::from_content(later.exists.then_some(edit.before.as_str())),
            content: edit.after,
        },
        None => SettingsEdit::new(edit, config),
    }
}

impl Action for SettingsApply {
    fn effects(&self) -> Effects {
        Effects {
            service: Some(ServiceEffect::RestartsForChange),
            settings: Some(SettingsEffect::Applies),
            ..Effects::NONE
        }
    }

    fn brief(&self) -> Brief {
        Brief::text("change the settings and restart etcd")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        let with = (!self.set.is_empty()).then(|| format!("with {}", self.set.join(", ")));
        let without = (!self.unset.is_empty()).then(|| format!("without {}", self.unset.join(", ")));
        format!("restart etcd {}", with.into_iter().chain(without).collect::<Vec<_>>().join(" and "))
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        match self.next(context, observations)? {
            Next::Nothing => Ok(json!({})),
            Next::Apply(_) => not_yet("etcd does not run with the new settings"),
            Next::Wait => not_yet("etcd is not healthy yet"),
            Next::Restore(reason) => not_yet(reason),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let what = match self.next(context, observations).ok()? {
            Next::Nothing | Next::Wait => return None,
            Next::Apply(edits) => Reconfiguration::Apply(edits),
            Next::Restore(reason) => Reconfiguration::Restore { reason },
        };
        Some(reconfigure(context, what))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        let Some(host) = context.host else { return Vec::new() };
        let SettingsHint { location: place, command_afterwards: afterwards } =
            service::manager_for_host(host).settings_hint();
        let place = host.service.env_file.as_deref().unwrap_or(place);
        let change = self.change().unwrap_or_default();
        let lines = change.0.iter().map(|(name, value)| match value {
            Some(value) => format!("# in {place}: set {name} to {value}"),
            None => format!("# in {place}: remove {name}"),
        });
        let run = |line| observation::host_call(context, op::Run { command: Command::Script(line), become_root: true });
        let edits = lines.chain(afterwards.map(str::to_owned)).map(run);
        edits.chain([observation::host_call(context, op::Restart)]).collect()
    }

    fn describe_leftovers(
        &self,
        _context: &StepContext<'_>,
        error: &CallError,
        _observations: &Observations,
    ) -> Option<Hint> {
        (error.fault == Fault::Refused)
            .then(|| Hint::when("to find the cause", etcdops("logs").args(["--since", "15m"])))
    }

    fn default_timeout(&self) -> Span {
        Span(self.start_timeout.0.saturating_add(RESTORE_MARGIN.0))
    }
}
