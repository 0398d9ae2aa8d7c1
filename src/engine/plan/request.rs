//! The input of the planner, and its reason for refusing to make a plan.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::base::hint::Hint;
use crate::base::id::RunId;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::LastKnownState;
use crate::engine::runbook::types::Runbook;
use crate::procedures::recovery::assess::HostFault;

pub struct Request<'a> {
    pub name: &'a str,
    pub runbook: &'a Runbook,
    /// Finds included runbooks.
    pub includes: &'a dyn Fn(&str) -> Result<Runbook, String>,
    pub cluster: &'a ClusterConfig,
    pub parameters: &'a BTreeMap<String, Value>,
    pub run: &'a RunId,
    /// Hosts that the operator declared dead.
    pub dead: &'a [String],
    /// What was known when the cluster was last seen.
    pub remembered: &'a LastKnownState,
    /// The names of checks that `--accept` overrides.
    pub accept: &'a [String],
    /// The plan belongs to a recovery, even if its own steps do not show that.
    pub is_urgent: bool,
}

impl Request<'_> {
    /// The words in the values of the parameters, at any depth. `etcd-1,etcd-2` and `etcd-1:/srv` have two words each.
    pub fn parameter_values(&self) -> impl Iterator<Item = &str> {
        let mut texts = Vec::new();
        for value in self.parameters.values() {
            collect_texts(value, &mut texts);
        }
        texts.into_iter().flat_map(|text| text.split([',', ':'])).map(str::trim)
    }

    /// Whether a parameter has the host's name as its value.
    pub(super) fn names_host(&self, host: &str) -> bool {
        self.parameter_values().any(|value| value == host)
    }

    /// Whether `--accept` names this check.
    pub(super) fn accepts(&self, check: &str) -> bool {
        self.accept.iter().any(|accepted| accepted == check)
    }

    pub fn is_dead(&self, host: &str) -> bool {
        self.dead.iter().any(|dead| dead == host)
    }
}

fn collect_texts<'v>(value: &'v Value, texts: &mut Vec<&'v str>) {
    match value {
        Value::String(text) => texts.push(text),
        Value::Array(items) => items.iter().for_each(|item| collect_texts(item, texts)),
        Value::Object(fields) => fields.values().for_each(|field| collect_texts(field, texts)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// A reason why the planner rejects a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Refusal {
    /// The step or `requires` that is refused; empty for parameters.
    pub location: String,
    pub reason: String,
    pub hint: Option<Hint>,
    /// The name with which `--accept` overrides this.
    pub accept: Option<String>,
    /// The error is in the request, not in the state of the cluster.
    pub is_usage_error: bool,
    /// Boxed to keep the error variant of results small.
    pub detail: Box<RefusalDetail>,
}

/// What the error message needs besides the reason.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RefusalDetail {
    /// The error is in the runbook, so its author needs to see the location.
    pub in_runbook: bool,
    /// Some steps of the plan come from the operator's own files.
    pub is_custom: bool,
    /// The required and the actual state, if a condition failed.
    pub check: Option<FailedCheck>,
    /// The step would cost the quorum. The planner skips it, so later refusals may only be its consequences.
    pub loses_quorum: bool,
    /// An included runbook was refused as a whole. The model lacks its steps, so later checks may fail only for that reason.
    pub skips_runbook: bool,
    /// The other refusals of the plan follow from this one.
    pub causes_others: bool,
    /// A fact about a host has failed.
    pub is_on_host: bool,
    /// The backup store has no backup to restore.
    pub lacks_backup: bool,
    /// A condition was not checked because these hosts did not respond.
    pub unresponsive_hosts: Vec<String>,
    /// The hosts that individually fail a condition about their ability to run etcd.
    pub unfit_hosts: Vec<HostFault>,
    /// The failed queries of the plan that no refusal mentions.
    pub failed_queries: Vec<String>,
    /// The title that the plan would have had. It is empty if the parameters are invalid.
    pub title: String,
}

/// A condition that does not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedCheck {
    /// The name of the condition.
    pub name: String,
    pub required: String,
    pub found: String,
}

impl From<String> for Refusal {
    fn from(reason: String) -> Self {
        Self::usage(reason)
    }
}

impl Refusal {
    pub(super) fn usage(reason: impl Into<String>) -> Self {
        Self { is_usage_error: true, ..Self::at("", reason) }
    }

    pub fn at(at: &str, reason: impl Into<String>) -> Self {
        Self { location: at.to_owned(), reason: reason.into(), ..Self::default() }
    }

    pub(super) fn in_runbook(at: &str, reason: impl Into<String>) -> Self {
        Self {
            detail: Box::new(RefusalDetail { in_runbook: true, ..RefusalDetail::default() }),
            ..Self::at(at, reason)
        }
    }
}
