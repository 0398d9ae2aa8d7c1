//! The action `etcd.restore` with `lent: true`.

use serde::Deserialize;
use serde_json::Value;

use crate::base::duration::Span;
use crate::cluster::model::Model;
use crate::host::service::ServiceState;
use crate::op::host::Restore;
use crate::op::{Call, Observations};
use crate::procedures::recovery::steps::etcd_restore::{EtcdRestore, restore_probe};
use crate::step::{Action, ActionKind, Brief, Effects, Invocation, Probe, StepContext};

/// Restores with the `etcdutl` that an earlier step has uploaded to the run's directory, instead of the host's tool.
#[derive(Deserialize, schemars::JsonSchema)]
#[serde(transparent)]
struct LentRestore(EtcdRestore);

pub(super) const KIND: ActionKind = ActionKind::on_hosts::<LentRestore>("etcd.restore");

/// `lent` has no effect on an archive, which is only unpacked.
pub(super) fn matches(stored: &Invocation) -> bool {
    if stored.name != KIND.name {
        return false;
    }

    let is_set = |parameter: &str| stored.with[parameter] == true;
    is_set("lent") && !is_set("packed") && !is_set("v2_backup")
}

impl LentRestore {
    fn restore(&self, context: &StepContext<'_>, service: &ServiceState) -> Result<Restore, String> {
        let tool = context.run_file_path("etcdutl").unwrap_or_default();
        self.0.restore_with_tool(context, service, &tool)
    }
}

impl Action for LentRestore {
    fn effects(&self) -> Effects {
        self.0.effects()
    }

    fn brief(&self) -> Brief {
        self.0.brief()
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        self.0.describe(context)
    }

    fn apply_to_model(&self, context: &StepContext<'_>, model: &mut Model) -> Result<(), String> {
        self.0.apply_to_model(context, model)
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        restore_probe(context, observations, &self.0.into, |service| self.restore(context, service))
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let service = observations.service(context.host_name()).ok()?;
        let restore = self.restore(context, service).ok()?;
        Some(self.0.choose_call(context, service, restore))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        self.0.manual_calls(context)
    }

    fn is_repeatable(&self) -> bool {
        self.0.is_repeatable()
    }

    fn default_timeout(&self) -> Span {
        self.0.default_timeout()
    }
}
