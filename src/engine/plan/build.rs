//! Builds a plan from a runbook, its parameters and observations. The builder does no I/O. If observations are missing,
//! it returns the queries for them.

mod api_servers;
mod briefing;
mod calls;
mod changeable;
mod checks;
mod conditions;
mod deletions;
mod dependents;
mod facts;
mod failed_queries;
mod fallback;
mod findings;
mod hooks;
mod lock_space;
mod peer_links;
mod reach;
mod requirements;
mod restored_addresses;
mod root_role;
mod services;
mod skipped;
mod starts;
mod steps;
mod sudo_log;
mod summary;
mod targets;
mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use serde_json::Value;

use self::calls::BoundCall;
use self::checks::UnsupportedHosts;
use self::fallback::Fallbacks;
use self::hooks::DeferredRequirement;
use self::starts::SavesBeforeStart;
use super::hooks::PlannedHook;
use super::hosts::ResolvedCluster;
use super::origin::Origin;
use super::phases::{PhaseStart, build_phases};
use super::request::{Refusal, Request};
use super::summary::Summary;
use super::targets::Targets;
use crate::base::humanize::and_list;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member::Id;
use crate::cluster::member_lookup;
use crate::cluster::model::Model;
use crate::cluster::observed::Observed;
use crate::cluster::version::Version;
use crate::engine::runbook::types::{Runbook, SourceKind};
use crate::op::Query;
use crate::procedures::maintenance::steps::etcd_log_level;
use crate::procedures::recovery::assess::LossLimit;
use crate::step::actions::service_inspect::describe_failed_revert;
use crate::step::effects::SettingsEffect;
use crate::step::{Effects, Risk, StepContext};

use super::bind::{Roots, Scope};
use super::scope::{ExpressionCache, ValueSources};
use super::types::{CALL_TIMEOUT, CheckedCondition, Plan, PlannedCall, PlannedStep, SCHEMA, SCHEMA_WITH_HOOKS};
use super::{drift, hosts, parameters};
use crate::engine::runbook::scope::collapse_entities;
use crate::host::service::ServiceState;
use crate::op::{Observations, QueryResult};

#[derive(Debug)]
pub enum BuildResult {
    Plan(Box<Plan>),
    /// These queries must run before the plan can be built.
    Missing(Vec<Query>),
    Refused(Vec<Refusal>),
}

pub fn build_plan(request: &Request<'_>, observations: &Observations) -> BuildResult {
    let fallbacks = Fallbacks::unused();
    match build_plan_with(request, observations, &fallbacks) {
        BuildResult::Refused(refusals) if fallbacks.could_apply() => {
            build_plan_with(request, observations, &Fallbacks::after(&refusals))
        }
        result => result,
    }
}

fn build_plan_with(request: &Request<'_>, observations: &Observations, fallbacks: &Fallbacks) -> BuildResult {
    let Ok(observed) = observations.cluster() else {
        return BuildResult::Missing(observations.take_missing());
    };

    let ResolvedCluster { mut cluster, retired_hosts } = hosts::resolve_cluster(request, observed, observations);
    let foreign_hosts = hosts::find_foreign_hosts(request, observed, observations);
    cluster.hosts.retain(|host| !foreign_hosts.contains(&host.name));
    let mut notes = describe_skipped_hosts(&retired_hosts, &foreign_hosts);
    notes.extend(fallbacks.note());
    let inventory = request.cluster;
    let request = &Request { cluster: &cluster, ..*request };

    let new_builder = || Builder {
        notes: notes.clone(),
        fallbacks: Some(fallbacks),
        ..Builder::new(request, observations, observed)
    };
    let mut builder = new_builder();
    builder.build();
    // The requirements of a recovery differ, and only the steps show that a custom runbook is one.
    if !builder.is_recovery && builder.steps.iter().any(|step| step.has_effect(Effects::rebuilds_cluster)) {
        builder = Builder { is_recovery: true, ..new_builder() };
        builder.build();
    }
    // A requirement was left to a hook that the plan does not have, so it fails after all.
    if !builder.deferred.is_empty() && builder.refusals.is_empty() {
        builder = Builder { is_recovery: builder.is_recovery, may_defer: false, ..new_builder() };
        builder.build();
    }
    // Only the finished steps show whose data a leader could overwrite.
    if let Some(saves_before_start) = builder.compare_starts() {
        builder = Builder { saves_before_start, may_defer: builder.may_defer, ..new_builder() };
        builder.build();
        builder.compare_starts();
    }

    builder.blame_blocked_links();
    builder.check_restored_addresses();
    builder.request_service_states();
    builder.describe_dependents();
    let unusable_hosts = builder.check_hosts(inventory);
    builder.dedup_host_refusals();
    if unusable_hosts.is_empty() {
        builder.check_root_role();
        builder.check_findings();
        builder.check_api_servers();
        builder.check_versions();
        builder.check_facts_have_sources();
        builder.warn_of_sudo_log();
    }

    // A check skips what it could not read, so neither a plan nor a refusal is valid while a query is missing.
    let missing = observations.take_missing();
    if !missing.is_empty() {
        return BuildResult::Missing(missing);
    }

    let refusals = builder.select_refusals(unusable_hosts);
    if !refusals.is_empty() {
        return BuildResult::Refused(builder.add_refusal_details(refusals));
    }
    BuildResult::Plan(Box::new(builder.finish().without_temporary_losses()))
}

fn describe_skipped_hosts(retired_hosts: &[String], foreign_hosts: &[String]) -> Vec<String> {
    let mut notes = Vec::new();
    match retired_hosts {
        [] => {}
        [host] => notes.push(format!(
            "{host} is unreachable and has no member, so it is skipped. If it is gone for good, remove it from the inventory."
        )),
        hosts => notes.push(format!(
            "{} are unreachable and have no member, so they are skipped. If they are gone for good, remove them from the inventory.",
            and_list(hosts)
        )),
    }

    for host in foreign_hosts {
        notes.push(format!("{host} has the data of another cluster, so it is skipped."));
    }
    notes
}

/// The queries for the runbook's facts that can start before the cluster responds.
pub fn list_prefetch_queries(request: &Request<'_>) -> Vec<Query> {
    let observations = Observations::default();
    let observed = Observed::default();
    let _scope = Builder::new(request, &observations, &observed).create_scope(request.runbook, request.parameters);
    observations.take_missing()
}

struct Builder<'a> {
    request: &'a Request<'a>,
    observations: &'a Observations,
    observed: &'a Observed,
    fallbacks: Option<&'a Fallbacks>,
    origin: Origin,
    is_recovery: bool,
    model: Model,
    /// One for each model that expressions have seen, the current one last.
    expression_caches: Vec<Rc<ExpressionCache<'a>>>,
    title: String,
    parameters: BTreeMap<String, Value>,
    requires: Vec<CheckedCondition>,
    steps: Vec<PlannedStep>,
    notes: Vec<String>,
    accepted: BTreeSet<String>,
    refusals: Vec<Refusal>,
    /// Maps the reason why a step is unsupported to the affected hosts.
    unsupported: BTreeMap<String, UnsupportedHosts>,
    /// Maps each inaccessible host to its index in `refusals`.
    inaccessible: BTreeMap<String, usize>,
    /// The members that a step must contact, and that are unreachable.
    unreachable_members: BTreeSet<Id>,
    /// Hosts whose service a fact requires. They are checked like hosts that are changed.
    required_services: BTreeSet<String>,
    /// The first host that caused a refusal because its peer URL is not known.
    without_peer_url: Option<String>,
    /// Set once a step is refused. Later simulation errors would only be consequences, so they are not reported.
    is_model_invalid: bool,
    /// An include still waits for a query, so the model lacks its steps.
    is_model_incomplete: bool,
    /// The member that leadership was last moved away from.
    leader_moved_from: Option<String>,
    /// Runbooks being included, outermost first.
    include_stack: Vec<String>,
    /// The number of steps that were visited, counting each round of a loop.
    expanded_steps: usize,
    /// The calls that release the holds around the current step.
    pending_releases: Vec<BoundCall>,
    /// The `if_stuck` of the current step, or of the innermost group that has one.
    if_stuck: Option<String>,
    targets: Targets,
    loss: LossLimit,
    summary: Summary,
    markers: Vec<PhaseStart>,
    /// Whether an enclosing step has a `phase` marker, in which case nested markers are ignored.
    in_marked_step: bool,
    /// The path of the outermost loop around the current step.
    outer_loop: Option<String>,
    hooks: Vec<PlannedHook>,
    /// This builder plans the runbook of a hook.
    is_hook: bool,
    /// A failed requirement may be left to a hook.
    may_defer: bool,
    /// The failed requirements that no hook has taken on yet.
    deferred: Vec<DeferredRequirement>,
    saves_before_start: SavesBeforeStart,
}

impl<'a> Builder<'a> {
    /// The state of etcd's service on a host, or `None` if it has not been queried yet. A check of a step may
    /// ignore the error, because `check_host_available` refuses every step on such a host.
    fn service(&self, host: &str) -> Option<QueryResult<'a, ServiceState>> {
        self.observations.try_read(&Query::service(host))
    }

    /// Like [`Self::service`], but a failed query also gives `None`.
    fn inspected_service(&self, host: &str) -> Option<&'a ServiceState> {
        self.service(host)?.ok()
    }

    /// Like [`Self::inspected_service`], but does not request a missing query.
    fn peek_service(&self, host: &str) -> Option<&'a ServiceState> {
        self.observations.peek(&Query::service(host))
    }

    /// The calls that are planned so far.
    fn planned_calls(&self) -> impl Iterator<Item = &PlannedCall> {
        self.steps.iter().flat_map(|step| &step.calls)
    }

    /// The calls of the steps that change something.
    fn changing_calls(&self) -> impl Iterator<Item = &PlannedCall> {
        self.steps.iter().filter(|step| step.risk > Risk::ReadOnly).flat_map(|step| &step.calls)
    }

    fn has_usage_error(&self) -> bool {
        self.refusals.iter().any(|refusal| refusal.is_usage_error)
    }

    /// Whether the plan is refused regardless of `--accept`.
    fn has_final_refusal(&self) -> bool {
        self.refusals.iter().any(|refusal| refusal.accept.is_none())
    }

    /// A host that is declared dead is not contacted, because that would only wait for a timeout.
    fn is_unreachable(&self, host: &str) -> bool {
        self.request.is_dead(host) || matches!(self.service(host), Some(Err(_)))
    }

    fn new(request: &'a Request<'a>, observations: &'a Observations, observed: &'a Observed) -> Self {
        let origin = Origin { source: request.runbook.source.clone(), includes: Vec::new() };
        // A user's runbook without markers shows its steps, not the phases of a runbook that it includes.
        let ignores_markers = request.runbook.source.kind != SourceKind::BuiltIn
            && request.runbook.all_steps().iter().all(|step| step.phase.is_none());

        Self {
            is_recovery: origin.is_built_in_recovery(request.name),
            origin,
            request,
            observations,
            observed,
            fallbacks: None,
            model: observed.model(),
            expression_caches: Vec::new(),
            title: String::new(),
            parameters: BTreeMap::new(),
            requires: Vec::new(),
            steps: Vec::new(),
            notes: Vec::new(),
            accepted: BTreeSet::new(),
            refusals: Vec::new(),
            unsupported: BTreeMap::new(),
            inaccessible: BTreeMap::new(),
            unreachable_members: BTreeSet::new(),
            required_services: BTreeSet::new(),
            without_peer_url: None,
            is_model_invalid: false,
            is_model_incomplete: false,
            leader_moved_from: None,
            include_stack: vec![request.name.to_owned()],
            expanded_steps: 0,
            pending_releases: Vec::new(),
            if_stuck: None,
            summary: Summary::default(),
            targets: Targets::default(),
            loss: LossLimit::default(),
            markers: Vec::new(),
            in_marked_step: ignores_markers,
            outer_loop: None,
            hooks: Vec::new(),
            is_hook: false,
            may_defer: true,
            deferred: Vec::new(),
            saves_before_start: SavesBeforeStart::default(),
        }
    }

    fn build(&mut self) {
        let request = self.request;
        let Some(mut scope) = self.create_scope(request.runbook, request.parameters) else {
            return;
        };

        for name in request.runbook.parameters.keys() {
            if let Some(value) = scope.root(name) {
                self.parameters.insert(name.clone(), collapse_entities(value.clone()));
            }
        }
        match scope.eval_text(&request.runbook.title) {
            Ok(title) => self.title = title,
            Err(reason) => self.refusals.push(Refusal::in_runbook("title", reason)),
        }

        self.check_requires("", &request.runbook.requires, &scope);
        self.plan_saves_before_start(&scope);
        self.plan_runbook(request.runbook, "", &mut scope);
        self.plan_hooks();
    }

    /// Returns the refusals of the first check that finds unusable hosts or members.
    fn check_hosts(&mut self, inventory: &ClusterConfig) -> Vec<Refusal> {
        let mut refusals = self.check_reach();
        if refusals.is_empty() {
            refusals = self.check_requirements();
        }
        if refusals.is_empty() {
            refusals = self.check_misplaced(inventory);
        }
        if refusals.is_empty() {
            refusals = self.check_targets(inventory);
        }
        if refusals.is_empty() {
            refusals = self.check_lock_space();
        }
        refusals
    }

    /// The refusals to show. A cause hides the refusals that follow from it.
    fn select_refusals(&mut self, unusable_hosts: Vec<Refusal>) -> Vec<Refusal> {
        if !unusable_hosts.is_empty() {
            return unusable_hosts;
        }

        let mut causes: Vec<Refusal> =
            self.refusals.iter().filter(|refusal| refusal.detail.causes_others).cloned().collect();
        // A requirement fails again at each step that repeats it.
        causes.dedup_by(|later, earlier| match (&later.detail.check, &earlier.detail.check) {
            (Some(later), Some(earlier)) => later.required == earlier.required,
            _ => false,
        });
        if !causes.is_empty() {
            return causes;
        }

        if let Some(host) = &self.without_peer_url {
            return vec![hosts::missing_peer_url(self.request.cluster, host)];
        }
        std::mem::take(&mut self.refusals)
    }

    /// Adds what the error message needs to know about the whole plan.
    fn add_refusal_details(&self, mut refusals: Vec<Refusal>) -> Vec<Refusal> {
        let failed_queries = self.list_unmentioned_failures(&refusals);
        for refusal in &mut refusals {
            refusal.detail.failed_queries.clone_from(&failed_queries);
            refusal.detail.title.clone_from(&self.title);
            refusal.detail.is_custom = !self.origin.is_built_in();
        }
        refusals
    }

    /// Binds a runbook's parameters and facts. Returns `None` if any of them is refused or still needs a query.
    fn create_scope(&mut self, runbook: &Runbook, given: &BTreeMap<String, Value>) -> Option<Scope<'a>> {
        let cache = self.expression_cache();
        let replaced = self.fallbacks.and_then(|fallbacks| fallbacks.apply(&runbook.parameters, given));
        let given = replaced.as_ref().unwrap_or(given);
        let bound = match parameters::bind_parameters(&runbook.parameters, given, &cache) {
            Ok(bound) => bound,
            Err(problems) => {
                self.refusals.extend(problems);
                return None;
            }
        };

        let mut roots = Roots::new();
        for (name, value) in bound {
            let kind = runbook.parameters[&name].kind;
            roots.insert(name, cache.parameter_value(kind, &value).into());
        }

        let mut scope = Scope::new(cache, roots, &runbook.names);
        let facts = self.eval_facts(&runbook.facts, &scope)?;
        scope.set("facts", Value::Object(facts).into());
        Some(scope)
    }

    /// The values of `cluster`, `inventory` and the other built-in variables for the current model.
    fn expression_cache(&mut self) -> Rc<ExpressionCache<'a>> {
        if let Some(cache) = self.expression_caches.last().filter(|cache| cache.model == self.model) {
            return Rc::clone(cache);
        }

        let sources = ValueSources {
            config: self.request.cluster,
            observed: self.observed,
            observations: self.observations,
            run: self.request.run,
            dead: self.request.dead,
            given: self.request.parameters,
            remembered: self.request.remembered,
        };
        let mut cache = ExpressionCache::new(sources, self.model.clone());
        cache.installed_version = self.find_installed_version();

        let cache = Rc::new(cache);
        self.expression_caches.push(Rc::clone(&cache));
        cache
    }

    fn find_installed_version(&self) -> Option<Version> {
        let running = self.model.members.iter().filter(|member| member.up);
        running.filter_map(|member| self.peek_service(member.host.as_deref()?)?.software.version).min()
    }

    fn context<'s>(&'s self, host: Option<&str>, step: &'s str) -> StepContext<'s> {
        StepContext {
            cluster: self.request.cluster,
            host: host.and_then(|name| self.request.cluster.host(name)),
            run: self.request.run,
            step,
            dead_hosts: self.request.dead,
            timeout: CALL_TIMEOUT,
            attempts: 0,
            last_attempt: 0,
        }
    }

    /// Replaces member IDs with names for display.
    fn replace_member_ids(&self, text: &str) -> String {
        member_lookup::replace_ids_with_names(&self.observed.members, text)
    }

    /// The hosts of all calls.
    fn hosts(&self) -> BTreeSet<String> {
        self.planned_calls().filter_map(|call| call.host.clone()).collect()
    }

    /// If the plan changes anything, requests the service state of its hosts. It is needed to detect drift and to
    /// report revert timers.
    fn request_service_states(&self) {
        if self.steps.iter().any(|step| step.risk > Risk::ReadOnly) {
            for host in self.hosts() {
                let _noted_if_missing = self.service(&host);
            }
        }
    }

    fn describe_revert_timers(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for Host { name: host, .. } in &self.request.cluster.hosts {
            let Some(service) = self.inspected_service(host) else {
                continue;
            };

            for (name, ends) in &service.changes.revert_timers {
                if self.replaces_timer(host, name) {
                    continue;
                }
                let note = match service.changes.abandoned_revert_timers.get(name) {
                    Some(since) => format!("{host}: {}", describe_failed_revert(name, ends, since)),
                    None => {
                        format!("{host} reverts {name} automatically at {ends}, or later if a run is still using it.")
                    }
                };
                notes.push(note);
            }
        }
        notes
    }

    /// Whether the plan disarms this revert timer, or arms it anew.
    fn replaces_timer(&self, host: &str, name: &str) -> bool {
        let mut on_host = self.planned_calls().filter(|call| call.host.as_deref() == Some(host));
        on_host.any(|call| match &call.effects().settings {
            Some(SettingsEffect::Overrides(temporary)) => {
                temporary.name == name && (temporary.is_removed || temporary.revert_after.is_some())
            }
            Some(SettingsEffect::SetsLogLevel) => name == etcd_log_level::REVERT_TIMER,
            _ => false,
        })
    }

    fn finish(mut self) -> Plan {
        let hosts = self.hosts();
        let timer_notes = self.describe_revert_timers();
        self.notes.extend(timer_notes);
        self.warn_of_failed_queries();
        self.summary.phases = build_phases(self.markers, &self.steps);

        let schema = if self.hooks.is_empty() { SCHEMA } else { SCHEMA_WITH_HOOKS };
        Plan {
            schema: schema.to_owned(),
            made_by: env!("CARGO_PKG_VERSION").to_owned(),
            run: self.request.run.clone(),
            runbook: self.request.name.to_owned(),
            origin: Some(self.origin),
            title: self.title,
            parameters: self.parameters,
            cluster: self.request.cluster.clone(),
            baseline: drift::capture_baseline(self.observed, self.observations, &hosts),
            requires: self.requires,
            steps: self.steps,
            accepted: self.accepted.into_iter().collect(),
            dead: self.request.dead.to_vec(),
            summary: self.summary,
            targets: self.targets,
            loss: self.loss,
            notes: self.notes,
            hooks: self.hooks,
        }
    }
}
