//! The queries of a pass, and the sightings that this machine keeps between passes.

use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::join;
use jiff::SignedDuration;
use serde::{Deserialize, Serialize};

use super::Pass;
use crate::base::files::{FileError, create_private_dir, write_private};
use crate::base::hint::etcdops;
use crate::base::sort::CollectMap;
use crate::observe::parallel::query_in_parallel;
use crate::observe::record::file_name;
use crate::op::query::HOST_QUERY_TIMEOUT;
use crate::op::{self, Observations};
use crate::procedures::health::verdict::{Circumstances, verdict};
use crate::procedures::recovery::planner::{self, BackupFound, Goal, Impasse, Planner, Sequence};
use crate::procedures::repair::examination::{Examination, Obstacle, examine, list_serving_hosts};
use crate::procedures::repair::members::{Earlier, Exemption, Reason};
use crate::procedures::repair::remedy::exclude_forbidden_spares;
use crate::procedures::repair::sightings::{Clocks, SCHEMA, Sightings};
use crate::session::backups::read_backup_list;
use crate::session::bastion::dirs;
use crate::session::input::choose;
use crate::session::last_known::remembered::{self, read_last_record};
use crate::session::runs::{self, LocalRuns};

/// etcd limits the election timeout to 50 s, and the heartbeat interval to a fifth of it.
const LONGEST_HEARTBEAT: Duration = Duration::from_secs(10);

pub(super) struct Survey {
    pub(super) examination: Examination,
    pub(super) sightings: Sightings,
    pub(super) clocks: Clocks,
}

#[derive(Serialize, Deserialize)]
struct SightingsFile {
    schema: String,
    #[serde(flatten)]
    sightings: Sightings,
}

impl Survey {
    /// On a healthy cluster, this queries the members and reads the runs on their hosts, and nothing else.
    pub(super) async fn take(pass: Pass<'_>) -> Result<Self, Obstacle> {
        let cluster = &pass.settings.cluster;
        let sightings = read_sightings(&cluster.name).unwrap_or_default();
        let mut earlier = Earlier { ended_stops: sightings.ended_stops.clone(), ..Earlier::default() };
        let mut examination = evaluate(pass, |observations| examine(cluster, None, &earlier, observations)).await?;

        // Only a second look at the traffic shows whether a connection is in use.
        if examination.down.iter().any(|member| matches!(member.state, Err(Exemption::SeenByPeers(_)))) {
            earlier.traffic = examination.down.into_iter().map(|member| (member.id, member.traffic)).collect_map();
            pass.transport.pause(LONGEST_HEARTBEAT).await;
            examination = evaluate(pass, |observations| examine(cluster, None, &earlier, observations)).await?;
        }

        let clocks =
            if examination.down.is_empty() { Clocks::default() } else { read_clocks(pass, &examination.serving).await };
        Ok(Self { examination, sightings, clocks })
    }

    /// Adds this pass to the sightings, and saves them.
    pub(super) async fn record(&mut self, pass: Pass<'_>) {
        let before = self.sightings.clone();
        self.sightings.update(&self.examination.down, &self.clocks);
        self.record_ended_stops(pass).await;

        if self.sightings != before
            && let Err(error) = write_sightings(&pass.settings.cluster.name, &self.sightings)
        {
            pass.context.ui.warn(&format!("the next pass will not know how long a member has been down: {error}"));
        }
    }

    /// A member that `stop` has stopped also starts at the next boot, which no run records.
    async fn record_ended_stops(&mut self, pass: Pass<'_>) {
        let Examination { history, serving, .. } = &self.examination;
        for host in serving {
            let Some(stop) = history.find_finished_stop(host) else { continue };
            if self.sightings.ended_stops.get(host) == Some(stop) {
                continue;
            }

            // The examination may have seen the member just before that run.
            let observed = choose::observe_members(pass.settings, pass.transport).await;
            if list_serving_hosts(&observed).contains(host) {
                self.sightings.ended_stops.insert(host.clone(), stop.clone());
            }
        }
    }
}

/// Runs the queries that `read` needs, until none is missing.
async fn evaluate<T>(pass: Pass<'_>, read: impl Fn(&Observations) -> T) -> T {
    let timeout = pass.settings.query_timeout().max(HOST_QUERY_TIMEOUT);
    let mut observations = Observations::default();
    loop {
        if let Some(result) = observations.try_evaluate(&read) {
            return result;
        }

        let queries = observations.take_missing();
        let responses = query_in_parallel(&queries, &pass.settings.cluster, pass.transport, timeout).await;
        for (query, response) in queries.into_iter().zip(responses) {
            observations.add(query, response);
        }
    }
}

/// A host whose clock cannot be read is left out, and confirms nothing.
async fn read_clocks(pass: Pass<'_>, hosts: &[String]) -> Clocks {
    let read = |observations: &Observations| {
        let mut clocks = Clocks { own: pass.context.now(), ..Clocks::default() };
        for (host, clock) in observations.query_hosts(hosts, &op::Clock) {
            let offset = clock.ok().and_then(|clock| SignedDuration::try_from_secs_f64(clock.offset_ms / 1000.0).ok());
            if let Some(time) = offset.and_then(|offset| clocks.own.checked_add(offset).ok()) {
                clocks.hosts.insert(host.to_owned(), time);
            }
        }
        clocks
    };
    evaluate(pass, read).await
}

/// The full recovery that `recover` would propose without the host `unreachable`. Fails if the data is in doubt.
pub(super) async fn plan_recovery(
    pass: Pass<'_>,
    unreachable: Option<&String>,
) -> Result<Result<Sequence, Impasse>, Reason> {
    let Pass { context, settings, transport, .. } = pass;
    let cluster = &settings.cluster;
    let goal = Goal { dead: unreachable.cloned().into_iter().collect(), ..Goal::default() };
    let (mut found, leftovers) = join(
        planner::find_without(cluster, &goal.dead, transport, settings.query_timeout()),
        runs::query_leftovers(cluster, &goal.dead, transport),
    )
    .await;

    let runs = LocalRuns::read_known(context, cluster).with_leftovers(cluster, &found.evidence.observed, &leftovers);
    let current = found.evidence.current_state(cluster, context.now());
    remembered::apply_known_runs(context, settings, &current, &runs);
    found.evidence.state_before_loss = remembered::save_and_find_losses(context, settings, &current, &runs);
    found.placement = runs.placement();

    let record = read_last_record(&cluster.name);
    if !found.exclude_other_clusters(cluster, record.as_ref()).is_empty() || !found.wrong_services.is_empty() {
        return Err(Reason::new("The inventory leads to the wrong etcd on a host.", etcdops("config check")));
    }

    let circumstances = Circumstances { now: context.now(), inventory: settings.knows_hosts, voters: None };
    if verdict(&found.evidence, cluster, circumstances).alert.is_some() {
        return Err(Reason::new("The cluster has a problem that an operator must solve first.", etcdops("health")));
    }

    // A backup can show that the cluster has lost writes. Without a readable store, the repair's own backup fails.
    let store = read_backup_list(cluster).unwrap_or_default();
    let backups = BackupFound::of(&store, cluster, &found.known(record.as_ref()), context.now());
    exclude_forbidden_spares(&mut found, unreachable.is_some());
    Ok(Planner { cluster, findings: &found, backups: &backups, record: record.as_ref(), goal: &goal }.plan_full())
}

fn sightings_dir() -> PathBuf {
    dirs::records().join("repair")
}

/// `None` also for a damaged or newer file, which only restarts the waits.
fn read_sightings(cluster: &str) -> Option<Sightings> {
    let text = std::fs::read(sightings_dir().join(file_name(cluster))).ok()?;
    let file: SightingsFile = serde_json::from_slice(&text).ok()?;
    (file.schema == SCHEMA).then_some(file.sightings)
}

fn write_sightings(cluster: &str, sightings: &Sightings) -> Result<(), FileError> {
    let file = SightingsFile { schema: SCHEMA.to_owned(), sightings: sightings.clone() };
    let text = serde_json::to_vec_pretty(&file).expect("sightings have text keys");
    create_private_dir(&sightings_dir())?;
    write_private(&sightings_dir().join(file_name(cluster)), &text)
}
