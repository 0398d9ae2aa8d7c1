//! Examines a cluster: queries etcd and the hosts in parallel, and runs every check on the responses.
//!
//! `health` prints the result, and the guards of a run are evaluated against it.

mod api_server_endpoints;
mod clocks;
mod coverage;
mod hosts;
mod member_list;
mod quotas;
mod trial_write;
mod v2_store;

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;

use self::api_server_endpoints::check_endpoints;
use self::hosts::Inspection;
pub use self::hosts::{HostResponse, host_gap};
use self::member_list::MemberListTap;
use super::risk;
use super::verdict::{Circumstances, Health, verdict};
use super::{
    acceptance, addresses, certificates, compaction, data_disks, data_files, leftovers, link_repairs, next_start,
    package_defaults, peer_links, requirements,
};
use crate::base::duration::Span;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Member;
use crate::cluster::observed::MemberHealth;
use crate::findings::{CheckResult, Gap};
use crate::host::service::ServiceState;
use crate::host::settings::quota;
use crate::observe::compare::{HashPolicy, compare_members, find_refuted_revision};
use crate::observe::known_runs::KnownRuns;
use crate::observe::losses::CurrentState;
use crate::observe::record::{LastKnown, LossPredicate};
use crate::observe::streams::{self, LogAccess, Stream};
use crate::observe::{Depth, Evidence, observe_with_metrics};
use crate::op::v2::V2Content;
use crate::step::peer_faults::uses_peer_tls;
use crate::step::peer_links::responsive_members;
use crate::transport::Transport;

/// How long the inspection of hosts waits for the member list. After that, it uses the last known list.
const MEMBER_LIST_WAIT: Duration = Duration::from_secs(1);

/// Receives the result so far, and the hosts that have not responded yet.
pub type Progress<'a> = &'a dyn Fn(&Evidence, &Health, &[String]);

/// What to examine, and what the caller knows already. Start from `Request::new`.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    /// The time limit of the whole examination.
    pub limit: Span,
    /// `Brief` does not wait long for a member that is down, or for its host.
    pub depth: Depth,
    /// The hosts come from an inventory. Otherwise they are guessed from endpoints, and are not inspected.
    pub inventory: bool,
    /// Why no host is inspected. `--no-ssh` needs no entry, because the transport reports it.
    pub no_hosts: Option<&'a str>,
    /// Hosts that are declared dead. They are not inspected.
    pub dead: &'a [String],
    /// Recent responses of hosts, which are used instead of a new inspection.
    pub inspected: &'a [HostResponse],
    /// A recent reading of the v2 store, which is used instead of a new one.
    pub v2: Option<&'a V2Content>,
    pub hashing: HashPolicy,
    /// The operator accepts the current state as correct.
    pub accept: bool,
    /// Send one Raft proposal that changes no data.
    pub try_write: bool,
    /// Read the metrics of every member.
    pub metrics: bool,
    /// Search the WAL of each host for v2 requests that the next version of etcd would refuse.
    pub for_upgrade: bool,
    /// The last known state of the cluster.
    pub before: Option<&'a LastKnown>,
    /// The runs of this account. With them, the hosts are also asked for their runs and for what those have left.
    pub runs: Option<&'a KnownRuns>,
    /// Whether a loss since that state is intended, although no run explains it.
    pub is_explained: LossPredicate<'a>,
    /// Called once etcd has been queried, and again whenever a host responds.
    pub progress: Option<Progress<'a>>,
}

impl Request<'_> {
    /// An examination of all hosts of an inventory, without a last known state.
    pub fn new(limit: Span, depth: Depth) -> Self {
        Self {
            limit,
            depth,
            inventory: true,
            no_hosts: None,
            dead: &[],
            inspected: &[],
            v2: None,
            hashing: HashPolicy::InDoubt,
            try_write: false,
            metrics: false,
            for_upgrade: true,
            accept: false,
            before: None,
            runs: None,
            is_explained: &|_, _, _| false,
            progress: None,
        }
    }
}

/// The result of an examination.
#[derive(Clone, Debug)]
pub struct Examined {
    pub evidence: Evidence,
    /// Its report has at least one result for every check.
    pub health: Health,
    /// One response for each host of the cluster.
    pub hosts: Vec<HostResponse>,
    /// The new last known state, which the caller may save. `None`: no member reported the member list.
    pub record: Option<LastKnown>,
    /// The runs of the request, and those that the hosts have.
    pub runs: KnownRuns,
}

/// What etcd itself reports.
struct EtcdState {
    evidence: Evidence,
    record: Option<LastKnown>,
    around: Circumstances,
}

impl EtcdState {
    /// Compares the cluster with its last known state again, with the runs that the hosts have reported.
    fn explain(&mut self, cluster: &ClusterConfig, request: Request<'_>, responses: &[HostResponse]) -> KnownRuns {
        let Some(own) = request.runs else { return KnownRuns::default() };
        let evidence = &mut self.evidence;
        let now = self.around.now;
        let runs = own.with_leftovers(cluster, &evidence.observed, &leftovers::from_responses(responses));
        let Some(first) = self.record.as_mut().filter(|record| !record.findings.is_empty()) else { return runs };
        let again = runs.updated_record(request.before, &evidence.current_state(cluster, now), request.is_explained);
        if let Some(mut record) = again.filter(|record| record.findings.len() < first.findings.len()) {
            record.hashes.difference.clone_from(&first.hashes.difference);
            if let Some(found) = &evidence.comparison {
                record.hashes.update(found, &evidence.observed, now);
            }
            evidence.apply_record(&record, cluster, now);
            *first = record;
        }
        runs
    }
}

/// Examines the cluster within the time limit. Boxed, so that the future is not compiled again for each caller.
pub fn examine<'a>(
    cluster: &'a ClusterConfig,
    transport: &'a dyn Transport,
    request: Request<'a>,
) -> LocalBoxFuture<'a, Examined> {
    Box::pin(async move {
        let began = transport.timeout_clock();
        let mut inspection = Inspection::new(cluster, transport, request);

        let (tap, first_list) = MemberListTap::new(cluster, transport);
        let mut etcd = Box::pin(query_etcd(cluster, &tap, request));
        let last_known = || request.before.map_or_default(|record| record.members.clone());

        let mut finished = None;
        let members = tokio::select! {
            biased;
            state = &mut etcd => {
                finished = Some(state);
                last_known()
            }
            Ok(members) = first_list => members,
            () = transport.pause(MEMBER_LIST_WAIT.min(request.limit.0 / 5)) => last_known(),
        };

        let mut state = if let Some(state) = finished {
            state
        } else if request.depth == Depth::Brief {
            // Connections to a member that is down would delay every host, so first find out which members are up.
            etcd.await
        } else {
            inspection.start(&members);
            inspection.during(etcd).await
        };

        // The first list may have been outdated, or that of a separate cluster.
        let listed: Vec<Member> =
            responsive_members(&state.evidence.observed).filter_map(|state| state.member.clone()).collect();
        let members = if listed.is_empty() { members } else { listed };
        inspection.start(&members);
        inspection.retry_abandoned(&members, &state.evidence);

        loop {
            if let Some(progress) = request.progress {
                let responses = inspection.responses();
                state.explain(cluster, request, &responses);
                let (evidence, health) = judge(cluster, &state, &responses, &[], Vec::new());
                progress(&evidence, &health, &inspection.awaited());
            }
            if !inspection.advance(&state.evidence).await {
                break;
            }
        }

        let hosts = inspection.responses();
        let left = request.limit.0.saturating_sub(transport.timeout_clock().duration_since(began).unsigned_abs());
        let has_links =
            |response: &&HostResponse| response.1.as_ref().is_ok_and(|service| !service.network.peer_links.is_empty());
        let readable: Vec<String> = hosts.iter().filter(has_links).map(|(host, _)| host.clone()).collect();
        let streams = if request.metrics && !left.is_zero() {
            streams::check_streams(
                &state.evidence,
                LogAccess { hosts: &readable, always: false },
                transport,
                Span(left),
            )
            .await
        } else {
            Vec::new()
        };

        if let Some(recent) = request.v2 {
            *state.evidence.v2 = recent.clone();
        } else if request.depth != Depth::Brief {
            let left = request.limit.0.saturating_sub(transport.timeout_clock().duration_since(began).unsigned_abs());
            Box::pin(v2_store::complete_content(&mut state.evidence, &hosts, transport, Span(left))).await;
        }

        let mut api_servers = Vec::new();
        if request.depth != Depth::Brief {
            let left = request.limit.0.saturating_sub(transport.timeout_clock().duration_since(began).unsigned_abs());
            let observed = &state.evidence.observed;
            api_servers = Box::pin(check_endpoints(cluster, observed, &hosts, transport, Span(left))).await;
        }

        let runs = state.explain(cluster, request, &hosts);
        let (evidence, health) = judge(cluster, &state, &hosts, &streams, api_servers);
        Examined { evidence, health, hosts, record: state.record, runs }
    })
}

async fn query_etcd(cluster: &ClusterConfig, transport: &dyn Transport, request: Request<'_>) -> EtcdState {
    let started = transport.timeout_clock();
    let remaining =
        || Span(request.limit.0.saturating_sub(transport.timeout_clock().duration_since(started).unsigned_abs()));
    // A silent member uses up the time of the queries, and the write must not time out because of that.
    let limit = if request.try_write { Span(request.limit.0 / 2) } else { request.limit };
    let mut evidence = observe_with_metrics(cluster, transport, limit, request.depth, request.metrics).await;

    if request.try_write {
        trial_write::run(&mut evidence, transport, remaining()).await;
    }
    if let Some(before) = request.before {
        evidence.observed.refuted_revision = find_refuted_revision(&evidence, before, transport, remaining()).await;
    }
    let voters = evidence.apply_last_known_members(cluster, request.before.map_or(&[][..], |record| &record.members));
    let current =
        CurrentState { cluster, observed: &evidence.observed, keys: evidence.key_count(), now: transport.now() };

    let no_runs = KnownRuns::default();
    let runs = request.runs.unwrap_or(&no_runs);
    let accepts =
        request.accept && acceptance::find_obstacle(cluster, current.observed, request.before, runs).is_none();
    let mut record = if accepts {
        Some(LastKnown::accepted(request.before, &current))
    } else {
        runs.updated_record(request.before, &current, request.is_explained)
    };

    compare_members(&mut evidence, &mut record, cluster, transport, remaining(), request.hashing).await;
    let around = Circumstances { now: transport.now(), inventory: request.inventory, voters };
    EtcdState { evidence, record, around }
}

/// Runs every check on a survey that is already taken. A host without a service has not responded.
pub fn judge_survey(
    cluster: &ClusterConfig,
    evidence: &Evidence,
    services: &BTreeMap<String, ServiceState>,
    around: Circumstances,
) -> Health {
    let respond = |host: &String| services.get(host).cloned().ok_or_else(|| Gap::Failed("no response".to_owned()));
    let responses: Vec<HostResponse> =
        cluster.hosts.iter().map(|host| (host.name.clone(), respond(&host.name))).collect();
    let state = EtcdState { evidence: evidence.clone(), record: None, around };
    judge(cluster, &state, &responses, &[], Vec::new()).1
}

/// Runs every check. Pure.
fn judge(
    cluster: &ClusterConfig,
    state: &EtcdState,
    responses: &[HostResponse],
    streams: &[Stream],
    api_servers: Vec<CheckResult>,
) -> (Evidence, Health) {
    let inspected_services =
        responses.iter().filter_map(|(host, response)| Some((host.clone(), response.as_ref().ok()?.clone())));
    let mut hosts: Vec<(String, ServiceState)> = inspected_services.collect();
    peer_links::overrule_probes(&state.evidence.observed, &mut hosts, streams);

    let gaps = responses.iter().filter_map(|(host, response)| Some((host.as_str(), response.as_ref().err()?)));
    let gaps: Vec<(&str, &Gap)> = gaps.collect();
    let (mut links, results) = peer_links::check(cluster, &state.evidence.observed, &hosts);
    peer_links::add_host_errors(&mut links, &gaps);
    let uninspected_hosts = gaps.iter().map(|(host, _)| (*host).to_owned()).collect();
    let evidence =
        Evidence { links: links.clone(), uninspected_hosts, ..with_services(state.evidence.clone(), &hosts) };

    let observed = &evidence.observed;
    let mut health = verdict(&evidence, cluster, state.around);
    health.report.add(requirements::check(&hosts));
    health.report.add(next_start::check(cluster, observed, &hosts));
    health.report.add(data_files::check(cluster, observed, &hosts));
    health.report.add(certificates::check(cluster, observed, &hosts));
    health.certificate_ends = certificates::ends(observed, &hosts);
    health.report.add(data_disks::check(cluster, observed, &hosts));
    health.report.add(addresses::check(cluster, observed, &hosts, &links));
    health.report.links = links;
    health.report.add(results);
    health.report.add(package_defaults::check(&evidence, &hosts));
    health.report.add(super::spares::check(cluster, observed, &hosts));
    health.report.add(compaction::check(&evidence, &hosts));
    health.report.add(api_servers);
    quotas::apply(&mut health.report, observed, &next_start::own_units(cluster, observed, &hosts));

    peer_links::drop_symptoms(observed, &mut health.report);
    peer_links::promote_measured_causes(observed, &hosts, &mut health.report);
    clocks::apply(&mut health, observed, &hosts);
    coverage::complete(&mut health, &evidence, &hosts, &gaps);
    risk::apply(&mut health, observed);
    link_repairs::allow_restarts(&mut health, observed);
    (evidence, health)
}

/// Adds what only the hosts know: the services that explain unhealthy members, and quotas that etcd did not report.
fn with_services(mut evidence: Evidence, hosts: &[(String, ServiceState)]) -> Evidence {
    // The remedy for a split cluster needs the settings of the member that is kept.
    let is_split = evidence.separate_clusters.iter().any(|separate| separate.has_same_ids);
    // A rejected certificate in a log is verified against the files of both ends.
    let has_unhealthy = evidence.observed.members.iter().any(|state| state.standing != MemberHealth::Healthy);
    for (host, service) in hosts {
        let configured = service.setting(quota::SETTING).map(|value| quota::parse_effective_quota(Some(value)));
        for state in evidence.observed.members.iter_mut().filter(|state| state.host.as_ref() == Some(host)) {
            state.db_quota = state.db_quota.or(configured);
        }
        let is_unhealthy = evidence.observed.on_host(host).is_some_and(|state| state.standing != MemberHealth::Healthy);
        let is_witness = has_unhealthy && uses_peer_tls(service) && evidence.observed.on_host(host).is_some();
        if (is_unhealthy || is_split || is_witness) && !matches!(evidence.services.get(host), Some(Ok(_))) {
            evidence.services.insert(host.clone(), Ok(service.clone()));
        } else if let Some(Ok(known)) = evidence.services.get_mut(host) {
            known.network.peer_links.clone_from(&service.network.peer_links);
        }
    }
    evidence.mark_processes_down();
    evidence
}
