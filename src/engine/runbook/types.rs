//! A runbook as its author wrote it. Nothing is resolved here.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::command::CommandHeader;
use crate::base::duration::Span;
use crate::base::expr::{Template, strip_delimiters};
use crate::step::Risk;
use crate::step::actions::declarations::is_declaration;

/// A procedure in one YAML file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Runbook {
    /// The heading of the plan. It can contain expressions.
    pub title: String,
    /// What the runbook does and when to use it. Shown by `runbooks show`.
    #[serde(default)]
    pub description: String,
    /// Makes a built-in runbook an etcdops command. It has no effect in your own runbooks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<CommandHeader>,
    /// The inputs, which are set with `--set NAME=VALUE`.
    #[serde(default)]
    pub parameters: BTreeMap<String, Parameter>,
    /// Named values. They are evaluated wherever they are used.
    #[serde(default, rename = "let")]
    pub names: BTreeMap<String, String>,
    /// Read-only queries that run before planning. Expressions read them as `facts.NAME.FIELD`.
    #[serde(default)]
    pub facts: BTreeMap<String, Fact>,
    /// A fact, written `facts.NAME`, whose outputs are shown like `plan.*` actions. `downtime`, `data_loss`, `diff`,
    /// `warnings` and `incomplete` apply before the first step, and `result` and `next_steps` after the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub briefing: Option<String>,
    /// Conditions, or parts with only conditions, that must hold before the plan is shown.
    #[serde(default)]
    pub requires: Vec<SingleKeyMap>,
    /// The steps, in order.
    pub steps: Vec<Step>,
    /// Set by the catalogue. A file cannot claim to be built in.
    #[serde(skip)]
    pub source: Source,
}

/// Where a runbook comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    pub kind: SourceKind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SourceKind {
    BuiltIn,
    /// An operator's file that takes the place of a built-in runbook.
    Override,
    #[default]
    Custom,
}

/// The maximum number of steps after expanding includes and loops.
pub const MAX_STEPS: usize = 10_000;

impl Runbook {
    /// Whether the runbook may query or change hosts. Any include is assumed to do so.
    pub fn works_on_hosts(&self) -> bool {
        let on_hosts = |step: &&Step| step.hosts.is_some() || step.include.is_some();
        self.facts.values().any(|fact| fact.hosts.is_some()) || self.all_steps().iter().any(on_hosts)
    }

    /// The name of the fact in `briefing`, if that has the form `facts.NAME`.
    pub fn briefing_fact(&self) -> Option<&str> {
        let name = strip_delimiters(self.briefing.as_deref()?).0.strip_prefix("facts.")?;
        name.chars().all(|c| c.is_alphanumeric() || c == '_').then_some(name)
    }

    /// Whether it has this parameter, without a default.
    pub fn requires_parameter(&self, name: &str) -> bool {
        self.parameters.get(name).is_some_and(|parameter| parameter.default.is_none())
    }

    /// All steps, including nested ones, in file order.
    pub fn all_steps(&self) -> Vec<&Step> {
        fn flatten_steps(steps: &[Step]) -> Vec<&Step> {
            steps.iter().flat_map(|step| std::iter::once(step).chain(flatten_steps(&step.steps))).collect()
        }
        flatten_steps(&self.steps)
    }
}

/// An input of a runbook.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Parameter {
    /// The type of the value, such as `text`, `number`, `bool`, `duration`, `host`, `member` or `secret`.
    #[serde(rename = "type")]
    pub kind: ParameterType,
    /// The value is a list.
    #[serde(default)]
    pub many: bool,
    /// A plain value, or an expression over the cluster and the other parameters.
    #[serde(default)]
    pub default: Option<Value>,
    /// An expression for the value that a prompt proposes.
    #[serde(default)]
    pub suggest: Option<String>,
    /// The allowed values of a `choice`.
    #[serde(default)]
    pub values: Vec<String>,
    /// A slower value of a `choice`. If a plan with the default is refused, it is made again with this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fallback: Option<String>,
    /// Accepts a `member` that was already removed. Its field `is_member` is then false.
    #[serde(default)]
    pub gone: bool,
    /// The description that `runbooks show` prints.
    #[serde(default)]
    pub help: String,
}

/// A parameter's default, read by the parameter's type.
#[derive(Clone, Debug, PartialEq)]
pub enum DefaultValue {
    Value(Value),
    /// A bare expression over the roots and the other parameters.
    Expression(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ParameterType {
    Text,
    Number,
    Bool,
    Duration,
    /// One of `values`.
    Choice,
    /// A host of the inventory.
    Host,
    /// A member by name, host or hex ID.
    Member,
    Backup,
    Url,
    Path,
    /// Named fields, such as the output of a fact.
    Object,
    /// Read from a variable, a file or a prompt. Plans and journals contain only its source.
    Secret,
}

impl ParameterType {
    /// As written in a runbook: the name in lower case.
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    /// Its values are plain text.
    pub fn is_text(self) -> bool {
        matches!(self, Self::Text | Self::Duration | Self::Choice | Self::Url | Self::Path)
    }
}

/// A read-only query that runs before planning.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Fact {
    /// The hosts to query.
    #[serde(default)]
    pub hosts: Option<Value>,
    /// How to handle unreachable hosts. `skip` leaves them out of `all`.
    #[serde(default)]
    pub unreachable: Unreachable,
    /// A read-only action.
    #[serde(rename = "do")]
    pub action: SingleKeyMap,
}

/// An action or condition in the form `{name: {parameters}}`.
pub type SingleKeyMap = BTreeMap<String, Value>;

/// A step has an `id`, and exactly one of `do`, `include` and `steps`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// A name that is unique in the file. Later steps read the output as `steps.ID.FIELD`.
    pub id: String,
    /// Replaces the generated description of the step.
    #[serde(default)]
    pub title: Option<String>,
    /// Starts a phase, which lasts until the next step that has one. Plans and progress show phases instead of steps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<PhaseMarker>,
    /// The hosts on which each action runs in parallel, such as `${{ cluster.hosts }}`. Nested steps inherit them.
    #[serde(default)]
    pub hosts: Option<Value>,
    /// Repeats a group for each element of this list, in sequence.
    #[serde(default)]
    pub for_each: Option<String>,
    /// The name of the item (default `item`).
    #[serde(default, rename = "as")]
    pub item: Option<String>,
    /// Plans the step only if this expression is true.
    #[serde(default)]
    pub when: Option<String>,
    /// The action, such as `{service.restart: {}}`.
    #[serde(default, rename = "do")]
    pub action: Option<SingleKeyMap>,
    /// The name of a runbook or part whose steps are inserted here.
    #[serde(default)]
    pub include: Option<String>,
    /// The included runbook's parameters.
    #[serde(default)]
    pub with: BTreeMap<String, Value>,
    /// The steps of a group.
    #[serde(default)]
    pub steps: Vec<Step>,
    /// A change that is made before the group's steps and reverted after them.
    #[serde(default)]
    pub hold: Option<SingleKeyMap>,
    /// A second hold with its own hosts. It is acquired after `hold` and released before it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub also: Option<AlsoHold>,
    /// Conditions that must hold right before the action.
    #[serde(default)]
    pub guard: Vec<SingleKeyMap>,
    /// Conditions under which the action is already done.
    #[serde(default)]
    pub done_when: Vec<SingleKeyMap>,
    /// Conditions that must hold after the action.
    #[serde(default)]
    pub expect: Vec<SingleKeyMap>,
    /// How long to wait for `expect`.
    #[serde(default)]
    pub within: Option<Span>,
    /// The time limit of the action itself.
    #[serde(default)]
    pub timeout: Option<Span>,
    /// The number of hosts that run the action in parallel (default: all).
    #[serde(default)]
    pub at_once: Option<u32>,
    /// Raises the action's own risk, never lowers it.
    #[serde(default)]
    pub risk: Option<Risk>,
    /// With `quorum_loss`, a step that loses quorum needs a typed confirmation instead of being refused.
    #[serde(default)]
    pub allow: Vec<Allow>,
    /// Advice to print if this step, or one inside it, fails and cannot be fixed.
    #[serde(default)]
    pub if_stuck: Option<String>,
    /// How to handle hosts that are unreachable during planning. Also applies to nested steps.
    #[serde(default)]
    pub unreachable: Unreachable,
}

/// A hold around a step. It is left out if it has no hosts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AlsoHold {
    /// A host, or a list of hosts. The step does not inherit them.
    pub hosts: Value,
    pub hold: SingleKeyMap,
}

impl Step {
    /// Whether the marker of a loop uses the loop's item, and therefore starts a phase for each item.
    pub fn marks_each_item(&self) -> bool {
        let item = self.item.as_deref().unwrap_or("item");
        let uses_item = |text: &str| {
            let is_item = |reference: &String| reference.split('.').next() == Some(item);
            Template::parse(text).is_ok_and(|template| template.references().iter().any(is_item))
        };
        self.for_each.is_some() && self.phase.iter().flat_map(PhaseMarker::texts).any(uses_item)
    }

    /// Whether this is a `plan.*` action, which adds to the summary and does not become a step.
    pub fn is_declaration(&self) -> bool {
        self.action.iter().flat_map(SingleKeyMap::keys).any(|name| is_declaration(name))
    }
}

/// The maximum number of phases in a plan, and of `phase` markers in a file.
pub const MAX_PHASES: usize = 7;

/// The name of a phase: one text, or one for each state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum PhaseMarker {
    Text(String),
    Texts(PhaseTexts),
}

/// The name of a phase before, during and after its steps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PhaseTexts {
    /// Shown in the plan, such as `Remove etcd-3`.
    pub title: String,
    /// Shown while the phase runs, such as `Removing etcd-3`. The default is the title.
    #[serde(default)]
    pub running: Option<String>,
    /// Shown afterwards, such as `Removed etcd-3`. The default is the title.
    #[serde(default)]
    pub done: Option<String>,
}

impl PhaseMarker {
    /// The title, the text while the phase runs, and the text afterwards.
    pub fn texts(&self) -> [&str; 3] {
        match self {
            Self::Text(text) => [text.as_str(); 3],
            Self::Texts(PhaseTexts { title, running, done }) => {
                [title.as_str(), running.as_deref().unwrap_or(title), done.as_deref().unwrap_or(title)]
            }
        }
    }
}

/// How to handle a host that is unreachable during planning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Unreachable {
    /// Refuse the plan, unless `--dead` names the host.
    #[default]
    Refuse,
    /// Skip the host, and mention it in the plan.
    Skip,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Allow {
    QuorumLoss,
}
