//! The actions `clients.stop` and `clients.start`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::cluster::host::Clients;
use crate::op::{Call, CallTarget, Observations, Reply};
use crate::step::effects::DependentEffect;
use crate::step::{Action, ActionKind, Brief, Effects, Invocation, Probe, ReleaseWhen, StepContext, not_yet};

/// The note of a plan for a cluster without `clients` commands.
pub const NOT_CONFIGURED: &str =
    "Clients are not stopped or restarted, because the inventory has no `clients` commands.";

/// Runs the inventory's `clients.stop` command on this machine, if there is one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClientsStop {}

pub const CLIENTS_STOP: ActionKind = ActionKind::new::<ClientsStop>("clients.stop").holdable();

/// Runs the inventory's `clients.start` command on this machine, if there is one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClientsStart {}

pub const CLIENTS_START: ActionKind = ActionKind::new::<ClientsStart>("clients.start");

/// Selects the stop command or the start command.
#[derive(Clone, Copy)]
enum ClientsGoal {
    Stopped,
    Started,
}

impl ClientsGoal {
    fn command(self, clients: &Clients) -> &str {
        match self {
            Self::Stopped => &clients.stop,
            Self::Started => &clients.start,
        }
    }

    fn describe(self, context: &StepContext<'_>) -> String {
        let verb = match self {
            Self::Stopped => "stop",
            Self::Started => "start",
        };
        match &context.cluster.clients {
            // The command is not shown, because it may contain a password.
            Some(_) => format!("{verb} the clients with the inventory's `clients.{verb}` command"),
            None => format!("{verb} the clients (skipped: no `clients` commands in the inventory)"),
        }
    }

    fn probe(self, context: &StepContext<'_>, observations: &Observations) -> Probe {
        let Some(clients) = &context.cluster.clients else {
            return Ok(json!({}));
        };
        let Some(check) = &clients.check else {
            return not_yet("the inventory names no command that checks whether the clients are stopped");
        };
        let stopped = observations.bastion(check.clone(), false)?.code == 0;
        match (self, stopped) {
            (Self::Stopped, true) | (Self::Started, false) => Ok(json!({})),
            (Self::Stopped, false) => not_yet("the check reports that clients are not stopped"),
            (Self::Started, true) => not_yet("the check reports that clients are stopped"),
        }
    }

    fn call(self, context: &StepContext<'_>) -> Option<Call> {
        let clients = context.cluster.clients.as_ref()?;
        let to = CallTarget::Bastion { command: self.command(clients).to_owned(), change: true };
        Some(Call { to, timeout: context.timeout.max(Span::seconds(300)) })
    }
}

macro_rules! clients {
    ($kind:ty, $wanted:expr, $release_action:expr) => {
        impl Action for $kind {
            fn effects(&self) -> Effects {
                match $wanted {
                    ClientsGoal::Stopped => DependentEffect::StopsClients.into(),
                    ClientsGoal::Started => DependentEffect::StartsClients.into(),
                }
            }

            fn brief(&self) -> Brief {
                match $wanted {
                    ClientsGoal::Stopped => Brief::text("stop the clients"),
                    ClientsGoal::Started => Brief::text("start the clients"),
                }
            }

            fn describe(&self, context: &StepContext<'_>) -> String {
                $wanted.describe(context)
            }

            fn skip_reason(&self, context: &StepContext<'_>) -> Option<&'static str> {
                let none = context.cluster.clients.is_none();
                none.then_some(NOT_CONFIGURED)
            }

            fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
                $wanted.probe(context, observations)
            }

            fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
                $wanted.call(context)
            }

            fn has_observable_effect(&self, context: &StepContext<'_>) -> bool {
                context.cluster.clients.as_ref().is_some_and(|clients| clients.check.is_some())
            }

            /// Without a `check` command, the reply is the only evidence of success.
            fn output_from_reply(&self, reply: &Reply) -> Option<Value> {
                matches!(reply, Reply::CommandOutput(_)).then(|| json!({}))
            }

            fn is_repeatable(&self) -> bool {
                true
            }

            fn release_action(&self) -> Option<(ReleaseWhen, Invocation)> {
                $release_action
            }
        }
    };
}

clients!(
    ClientsStop,
    ClientsGoal::Stopped,
    Some((ReleaseWhen::OnSuccess, Invocation { name: "clients.start".to_owned(), with: json!({}) },))
);
clients!(ClientsStart, ClientsGoal::Started, None);
