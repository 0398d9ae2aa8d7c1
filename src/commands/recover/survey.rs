//! Examines what a recovery could start from: the members, the data on each host, and the backups.

use futures_util::future::join;
use jiff::Timestamp;

use super::{BACKUP_TIMEOUT, Restorer};
use crate::backup_list::BackupList;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::timeouts::observe_after_logins;
use crate::cluster::description::Difference;
use crate::cluster::host::Host;
use crate::cluster::proxy::USE_MEMBERS;
use crate::findings::problem::Problem;
use crate::host::misplaced::{IDENTITY, Mismatch, SERVICE_MOVED};
use crate::observe::Depth;
use crate::observe::compare::HashPolicy;
use crate::observe::known_runs::KnownRuns;
use crate::observe::record::LastKnown;
use crate::observe::slow_members::{Deadline, WaitResult};
use crate::procedures::backup::off_site_choice::Gaps;
use crate::procedures::health::examine::{Examined, Request, examine, judge_survey};
use crate::procedures::health::first_repair::find_first_repair;
use crate::procedures::health::leftovers::{self, HostLeftovers};
use crate::procedures::health::verdict::{Circumstances, Health, verdict};
use crate::procedures::recovery::assess::{Assessment, History};
use crate::procedures::recovery::planner::{self, BackupFound, Findings, FirstRepair, Goal, Planner};
use crate::session::Failure;
use crate::session::advice::{count_declared_voters, is_short};
use crate::session::backups::off_site::add_off_site_copies;
use crate::session::backups::other_stores;
use crate::session::backups::read_backup_list;
use crate::session::connection::calls::fetch_backup_list;
use crate::session::connection::misplaced::{UnknownService, refuse_other_cluster, require_known_services};
use crate::session::connection::slow_members::wait_for_slow_members;
use crate::session::last_known::accepted::IntendedLosses;
use crate::session::last_known::descriptions::Inspected;
use crate::session::last_known::remembered::{self, read_last_record};
use crate::session::runs::takeover::{self, FailedRecoveries};
use crate::session::runs::{self, LocalRuns, LockPolicy};
use crate::ui::recover_view;

pub(super) struct Survey {
    pub(super) found: Findings,
    pub(super) health: Health,
    /// The newest verified backups that a recovery can use.
    pub(super) backups: Vec<BackupFound>,
    pub(super) record: Option<LastKnown>,
    pub(super) goal: Goal,
    /// The backup store with the off-site copies and the ends of the chains.
    pub(super) store: BackupList,
    pub(super) off_site_gaps: Gaps,
    pub(super) attempts: FailedRecoveries,
    circumstances: Circumstances,
    leftovers: Vec<HostLeftovers>,
    runs: KnownRuns,
}

/// What `health` advises in the state that the survey has found.
#[derive(Default)]
pub(super) struct Advice {
    /// The first problem, with its step.
    pub(super) problem: Option<Problem>,
    pub(super) repair: Option<FirstRepair>,
    /// What has changed on the affected hosts.
    pub(super) differences: Vec<Difference>,
}

impl Survey {
    /// Examines all hosts but those in `dead`.
    pub(super) async fn take(restorer: &Restorer<'_>, dead: &[String]) -> Result<Self, Failure> {
        let Restorer { context, settings, .. } = *restorer;
        // On a terminal, the status line says this.
        if !context.ui.screen.live && !context.ui.is_json() {
            context.ui.info(&recover_view::describe_check_start(&settings.cluster.name));
        }
        let survey = Self::take_quietly(restorer, dead).await?;
        other_stores::warn_of_newer_backup(context, settings).await;
        Ok(survey)
    }

    /// The menu's survey with the goal that was chosen there, or else a new one.
    pub(super) async fn reuse(restorer: &Restorer<'_>, earlier: Option<Self>) -> Result<Self, Failure> {
        match earlier {
            Some(survey) => Ok(Self { goal: derive_goal(restorer), ..survey }),
            None => Box::pin(Self::take(restorer, &restorer.options.dead)).await,
        }
    }

    pub(super) async fn take_quietly(restorer: &Restorer<'_>, dead: &[String]) -> Result<Self, Failure> {
        let Restorer { context, settings, transport, .. } = *restorer;
        let ui = &context.ui;
        let cluster = &settings.cluster;
        if ui.screen.live {
            ui.set_status(Some(&recover_view::describe_check_start(&cluster.name)));
        }

        let timeout = settings.query_timeout();
        let hosts: Vec<&Host> = cluster.hosts.iter().filter(|host| !dead.contains(&host.name)).collect();
        let query = || {
            join(planner::find_without(cluster, dead, transport, timeout), leftovers::ask(&hosts, transport, timeout))
        };
        let observed_at = context.now();
        let deadline = Deadline::start(transport, timeout);
        let (mut found, mut leftovers) = observe_after_logins(query).await;
        if wait_for_slow_members(context, &found.evidence, dead, transport, deadline).await != WaitResult::Unchanged {
            (found, leftovers) = query().await;
        }

        // Make sure that the findings are about this cluster.
        if let Some(proxy) = found.evidence.observed.describe_hiding_proxy() {
            return Err(Failure::refused(format!("cannot recover {}: {proxy}", cluster.name)).hint(USE_MEMBERS));
        }
        found.ignore_empty_cluster(cluster, read_last_record(&cluster.name).as_ref());
        let runs =
            LocalRuns::read_known(context, cluster).with_leftovers(cluster, &found.evidence.observed, &leftovers);
        remembered::apply_known_runs(context, settings, &found.evidence.current_state(cluster, context.now()), &runs);
        identify_hosts(restorer, &mut found, &runs)?;

        let circumstances = update_record(restorer, &mut found, &runs);
        let health = verdict(&found.evidence, cluster, circumstances);

        let mut store = list_local_backups(restorer).await;
        let off_site_gaps = add_off_site_copies(restorer.settings, transport, &mut store).await;
        let store =
            store.with_chain_ends(if found.evidence.observed.is_serving() { observed_at } else { Timestamp::MAX });
        if let Some(doubt) = off_site_gaps.describe_doubt(store.regular().find(|backup| backup.manifest.is_good())) {
            ui.warn(&doubt);
        }
        let record = read_last_record(&cluster.name);
        let mut backups = BackupFound::of(&store, cluster, &found.known(record.as_ref()), context.now());
        found.read_backups(&store, &mut backups, transport).await;

        let attempts = FailedRecoveries::read(context, cluster, &runs, transport).await;
        found.failed_attempts = attempts.list_failures();
        found.has_unfinished_recovery = takeover::list_unfinished_recoveries(&runs).next().is_some();

        ui.set_status(None);
        Ok(Self {
            found,
            health,
            backups,
            record,
            goal: derive_goal(restorer),
            store,
            off_site_gaps,
            attempts,
            circumstances,
            leftovers,
            runs,
        })
    }

    pub(super) fn planner<'a>(&'a self, restorer: &Restorer<'a>) -> Planner<'a> {
        let Self { found: findings, backups, goal, record, .. } = self;
        Planner { cluster: &restorer.settings.cluster, findings, backups, goal, record: record.as_ref() }
    }

    pub(super) async fn advise(&self, restorer: &Restorer<'_>) -> Advice {
        let Restorer { context, settings, .. } = *restorer;
        let cluster = &settings.cluster;

        let examined = self.examine_serving_cluster(restorer).await;
        let (evidence, mut health, inspected) = if let Some(Examined { evidence, health, hosts, .. }) = &examined {
            (evidence, health.clone(), Inspected::from_responses(&cluster.name, &evidence.observed, hosts))
        } else {
            let Findings { evidence, services, .. } = &self.found;
            let health = judge_survey(cluster, evidence, services, self.circumstances);
            let services = services.iter().map(|(host, service)| (host.as_str(), service)).collect();
            (evidence, health, Inspected { cluster: &cluster.name, observed: &evidence.observed, services })
        };
        health.ignored.clone_from(&settings.ignored);
        health.add_backup_hints(evidence, &self.store);
        inspected.add_changes(context, &self.runs, &mut health);

        let planned = self.planner(restorer).choose_steps(&mut health.report);
        let repair = find_first_repair(&health).or(planned);

        let has_step = health.is_bad() || repair.is_some() || is_short(settings, &evidence.observed);
        let first = health.alerting().next().filter(|problem| has_step || planner::needs_planner(problem, false));
        let problem = first.cloned();
        Advice { problem, repair, differences: health.differences }
    }

    /// The examination of `health`, which also tests every link and compares the members' data. `None`: the cluster has
    /// no quorum, or the host of a member would time out again.
    async fn examine_serving_cluster(&self, restorer: &Restorer<'_>) -> Option<Examined> {
        let Restorer { context, settings, transport, .. } = *restorer;
        let observed = &self.found.evidence.observed;
        let hosts = settings.cluster.hosts.iter().map(|host| host.name.clone());
        let silent: Vec<String> = hosts.filter(|host| !self.found.services.contains_key(host)).collect();
        if !observed.quorum_verified || silent.iter().any(|host| observed.on_host(host).is_some()) {
            return None;
        }

        let intended = IntendedLosses::new(settings);
        let request = Request {
            inventory: settings.knows_hosts,
            dead: &silent,
            hashing: HashPolicy::Routine,
            metrics: true,
            before: self.record.as_ref(),
            runs: Some(&self.runs),
            is_explained: &|current, before, lost| intended.covers(current, before, lost),
            ..Request::new(settings.query_timeout(), Depth::Thorough)
        };
        let examined = examine(&settings.cluster, transport, request).await;

        // The guards of the advised command need to know that the data differs.
        if let Some(record) = &examined.record
            && !self.runs.placement().has_replaced(&examined.evidence.observed)
        {
            remembered::save_if_changed(context, self.record.as_ref(), record);
        }
        Some(examined)
    }

    /// A run that has not ended blocks the recovery, unless it is a recovery that can be taken over.
    pub(super) async fn refuse_unfinished_run(&self, restorer: &Restorer<'_>) -> Result<(), Failure> {
        let marked = runs::find_marked_runs(restorer.context, &self.leftovers, &self.runs, restorer.transport).await;
        runs::refuse_if_unfinished(&marked, LockPolicy::from_options(restorer.options))
    }
}

/// Compares the findings with the last record, and saves them as the new record.
fn update_record(restorer: &Restorer<'_>, found: &mut Findings, runs: &KnownRuns) -> Circumstances {
    let Restorer { context, settings, .. } = *restorer;
    let cluster = &settings.cluster;

    let members = read_last_record(&cluster.name).map_or_default(|record| record.members);
    let voters = found.evidence.apply_last_known_members(cluster, &members);
    let circumstances = Circumstances { now: context.now(), inventory: settings.knows_hosts, voters };

    let state_before_loss = remembered::save_and_find_losses(
        context,
        settings,
        &found.evidence.current_state(cluster, context.now()),
        runs,
    );
    found.evidence.state_before_loss = state_before_loss;
    circumstances
}

/// An unreadable backup store counts as empty, because it does not rule out the other methods.
async fn list_local_backups(restorer: &Restorer<'_>) -> BackupList {
    if let Some(store) = restorer.transport.backup_store() {
        tokio::task::block_in_place(|| store.verify_latest_chain());
    }

    match fetch_backup_list(restorer.transport, BACKUP_TIMEOUT).await {
        Ok(stored) => stored,
        Err(error) => {
            restorer.context.ui.warn(&error.to_string());
            BackupList::default()
        }
    }
}

fn derive_goal(restorer: &Restorer<'_>) -> Goal {
    Goal {
        dead: restorer.options.dead.clone(),
        without: restorer.without.to_vec(),
        old_data_to: None,
        declared: count_declared_voters(restorer.settings),
    }
}

/// Examines only the members and their data.
pub(super) async fn read_data_dirs(restorer: &Restorer<'_>) -> Result<Findings, Failure> {
    let Restorer { context, options, settings, transport, .. } = *restorer;
    let cluster = &settings.cluster;
    let (mut found, leftovers) = join(
        planner::find(cluster, transport, settings.query_timeout()),
        runs::query_leftovers(cluster, &options.dead, transport),
    )
    .await;

    let runs = LocalRuns::read_known(context, cluster).with_leftovers(cluster, &found.evidence.observed, &leftovers);
    identify_hosts(restorer, &mut found, &runs)?;
    refuse_wrong_services(restorer, &found)?;
    Ok(found)
}

/// Adds what the runs say about the hosts, and keeps the data of other clusters out of the findings.
fn identify_hosts(restorer: &Restorer<'_>, found: &mut Findings, runs: &KnownRuns) -> Result<(), Failure> {
    let Restorer { options, settings, .. } = *restorer;
    let name = &settings.cluster.name;
    found.placement = runs.placement();
    refuse_other_cluster(settings, options, &found.evidence.observed, &found.placement)?;

    let mut hosts = found.exclude_other_clusters(&settings.cluster, read_last_record(name).as_ref());
    // `refuse_wrong_services` reports these hosts.
    hosts.retain(|host| found.wrong_services.iter().all(|wrong| wrong.host != *host));
    if hosts.is_empty() || options.accept.iter().any(|guard| guard == IDENTITY) {
        return Ok(());
    }

    Err(Failure::refused(format!("cannot recover {name}: the etcd on {} belongs to another cluster", and_list(&hosts)))
        .cause("nothing was changed")
        .hint(
            Hint::when("check `ssh:` and `service:` in the inventory", etcdops("config show"))
                .line(format!("if they are correct, add: --accept {IDENTITY}")),
        ))
}

/// Assesses the findings together with the last record and the backup store. An unreadable store counts as empty.
/// `source`: the host that the operator has named.
pub(super) fn assess<'a>(restorer: &Restorer<'a>, found: &'a Findings, source: Option<&str>) -> Assessment<'a> {
    let cluster = &restorer.settings.cluster;
    let known = found.known(read_last_record(&cluster.name).as_ref()).with_chosen_host(source);
    let store = read_backup_list(cluster).unwrap_or_default();
    let store = store.with_chain_ends_unless(found.evidence.observed.is_serving());
    found.assess(cluster, History::with_store(cluster, &known, &store, restorer.context.now()))
}

/// Refuses findings that are based on the data directories of other services.
pub(super) fn refuse_wrong_services(restorer: &Restorer<'_>, found: &Findings) -> Result<(), Failure> {
    let accepts_moved_service = restorer.options.accept.iter().any(|name| name == SERVICE_MOVED);

    let mut unknown = Vec::new();
    for misplaced in &found.wrong_services {
        let is_accepted = accepts_moved_service && misplaced.wrong == Mismatch::ServiceOfStopped;
        if !is_accepted {
            unknown.push(UnknownService::from_misplaced(misplaced, &restorer.settings.cluster.name));
        }
    }
    require_known_services("find the data directory", &unknown)
}
