//! Examines what a recovery could start from: the members, the data on each host, and the backups.

use futures_util::future::join;

use super::{ADDING, Restorer, off_site};
use crate::cluster::host::Host;
use crate::cluster::inventory::Origin;
use crate::cluster::proxy::USE_MEMBERS;
use crate::commands::backups::shelf_of;
use crate::etcd_files::Shelf;
use crate::host::misplaced::{SERVICE_MOVED, Wrong};
use crate::observe::known_runs::KnownRuns;
use crate::observe::record::LastKnown;
use crate::procedures::health::leftovers::{self, LeftOnHost};
use crate::procedures::health::verdict::{Circumstances, Health, verdict};
use crate::procedures::recovery::assess::{Assessment, History};
use crate::procedures::recovery::full::Goal;
use crate::procedures::recovery::menu::{self, BackupFound, Findings};
use crate::session::calls::shelf;
use crate::session::misplaced::{UnknownService, require_known};
use crate::session::remembered::{self, last_record};
use crate::session::shared_runs::OwnRuns;
use crate::session::{Failure, marked_runs};
use crate::ui::recover_view;

pub(super) struct Survey {
    pub(super) found: Findings,
    pub(super) health: Health,
    /// The newest verified backups that a recovery can use.
    pub(super) backups: Vec<BackupFound>,
    pub(super) record: Option<LastKnown>,
    left: Vec<LeftOnHost>,
    runs: KnownRuns,
}

impl Survey {
    /// Examines all hosts but those in `dead`.
    pub(super) async fn take(restorer: &Restorer<'_>, dead: &[String]) -> Result<Self, Failure> {
        let Restorer { context, settings, transport, .. } = *restorer;
        let (ui, cluster, bound) = (&context.ui, &settings.cluster, settings.look_timeout());
        // On a terminal the state of the cluster replaces this line.
        if ui.screen.live {
            ui.status(Some(&recover_view::checking(&cluster.name)));
        } else if !ui.is_json() {
            ui.say(&recover_view::checking(&cluster.name));
        }
        let hosts: Vec<&Host> = cluster.hosts.iter().filter(|host| !dead.contains(&host.name)).collect();
        let (mut found, left) =
            join(menu::find_without(cluster, dead, transport, bound), leftovers::ask(&hosts, transport, bound)).await;
        if let Some(proxy) = found.evidence.observed.hidden_by_proxy() {
            return Err(Failure::refused(format!("cannot recover {}: {proxy}", cluster.name)).hint(USE_MEMBERS));
        }
        let runs = OwnRuns::read(context).of(cluster).with_answers(cluster, &found.evidence.observed, &left);
        remembered::catch_up(context, settings, &found.evidence.look_result(cluster, context.now()), &runs);
        let members = last_record(&cluster.name).map(|record| record.members).unwrap_or_default();
        let voters = found.evidence.recall(cluster, &members);
        let around = Circumstances { now: context.now(), inventory: settings.knows_hosts, voters };
        found.evidence.lost =
            remembered::compare(context, settings, &found.evidence.look_result(cluster, context.now()), &runs);
        let health = verdict(&found.evidence, cluster, around);
        // An unreadable backup store does not rule out the other methods.
        let stored = shelf(transport, ADDING).await.unwrap_or_else(|error| {
            ui.warn(&error.to_string());
            Shelf::default()
        });
        let all = off_site::with_copies(restorer, stored).await;
        let record = last_record(&cluster.name);
        let backups = BackupFound::of(&all, cluster, &found.known(record.as_ref()), context.now());
        ui.status(None);
        Ok(Self { found, health, backups, record, left, runs })
    }

    pub(super) fn past(&self) -> (&[BackupFound], Option<&LastKnown>) {
        (&self.backups, self.record.as_ref())
    }

    /// A run that has not ended blocks every other one.
    pub(super) async fn refuse_unfinished_run(&self, restorer: &Restorer<'_>) -> Result<(), Failure> {
        marked_runs::refuse_if_unfinished(
            &marked_runs::find(restorer.context, &self.left, &self.runs, restorer.transport).await,
        )
    }
}

/// The goal of a full recovery. Without `want`, the inventory declares one member for each host under `endpoints`.
pub(super) fn goal(restorer: &Restorer<'_>) -> Goal {
    let (settings, cluster) = (restorer.settings, &restorer.settings.cluster);
    let is_listed = |host: &&Host| host.client_url.as_ref().is_some_and(|url| cluster.endpoints.contains(url));
    // Endpoints that are derived from the hosts include those of spare hosts.
    let is_derived = cluster.discovery.is_none() && matches!(settings.origins.of("endpoints"), Origin::Discovered(_));
    let listed = if is_derived { 0 } else { cluster.hosts.iter().filter(is_listed).count() };
    Goal { dead: restorer.options.dead.clone(), declared: settings.want_members.map_or(listed, |count| count as usize) }
}

/// Examines only the members and their data.
pub(super) async fn copies(restorer: &Restorer<'_>) -> Result<Findings, Failure> {
    let Restorer { settings, transport, .. } = *restorer;
    let found = menu::find(&settings.cluster, transport, settings.look_timeout()).await;
    refuse_wrong_services(restorer, &found).map(|()| found)
}

/// Assesses the findings together with the last record and the backup store. An unreadable store counts as empty.
pub(super) fn assess<'a>(restorer: &Restorer<'a>, found: &'a Findings) -> Assessment<'a> {
    let cluster = &restorer.settings.cluster;
    let known = found.known(last_record(&cluster.name).as_ref());
    let store = shelf_of(cluster).unwrap_or_default();
    found.assess(cluster, History::with_store(cluster, &known, &store, restorer.context.now()))
}

/// Refuses findings that are based on the data directories of other services.
pub(super) fn refuse_wrong_services(restorer: &Restorer<'_>, found: &Findings) -> Result<(), Failure> {
    let is_moved = restorer.options.accept.iter().any(|name| name == SERVICE_MOVED);
    let wrong = found.wrong_services.iter().filter(|one| !is_moved || one.wrong != Wrong::ServiceOfStopped);
    let unknown: Vec<UnknownService> =
        wrong.map(|one| UnknownService::of(one, &restorer.settings.cluster.name)).collect();
    require_known("find the data directory", &unknown)
}
