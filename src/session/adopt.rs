//! A run's record on this machine, and the copies of it on hosts: decides which one is used.

use super::{Context, Exit, Failure, adopt, folders};
use crate::base::id::RunId;
use crate::cluster::host::ClusterConfig;
use crate::engine::event::RunOutcome;
use crate::engine::run::copies::{self, Relation};
use crate::engine::run::journal::FileJournal;
use crate::engine::run::operator;
use crate::engine::run::store::{Store, Stored};
use crate::op::look::HOST_LOOK_BOUND;
use crate::op::{self};
use crate::transport::{Transport, ask_host};

/// A run that can be resumed here. Nothing is written before the operator agrees.
pub(crate) struct AdoptedRun {
    pub(crate) stored: Stored,
    /// A host's copy, if that becomes the record on this machine.
    copy: Option<String>,
    /// The length of the present record on this machine.
    known: u64,
}

impl AdoptedRun {
    /// A run of this bastion.
    pub(crate) fn own(stored: Stored) -> Self {
        Self { known: stored.bytes, stored, copy: None }
    }

    /// Makes the record this machine's own and locks it for this process. Fails if it has grown since it was read: the operator may have taken
    /// minutes to answer.
    pub(crate) fn open(&self) -> Result<FileJournal, Failure> {
        Store::new(folders::runs())
            .open(&self.stored.id, self.known, self.copy.as_deref())
            .map_err(|error| Failure::of(Exit::Refused, &error).cause("nothing was changed"))
    }
}

/// A run of another bastion must be named in full: only its own bastion can complete the name.
pub(crate) fn parse_full_name(name: &str) -> Result<RunId, Failure> {
    name.parse().map_err(|_| {
        Failure::usage(format!("`{name}` is not a full run ID"))
            .hint("to see the IDs of unfinished runs: etcdops health")
    })
}

/// The record that a host has of a run, or a longer one of the same history: another host's, or this bastion's own. `None`: neither this
/// bastion nor any host that answers has one, so that it was cut off before its first change.
pub(crate) async fn find_run(
    context: &Context,
    (run, host): (&RunId, &str),
    cluster: &ClusterConfig,
    transport: &dyn Transport,
) -> Result<Option<AdoptedRun>, Failure> {
    let store = context.runs();
    let local = store.text(run).map_err(|error| Failure::of(Exit::Refused, &error))?;
    if local.is_some()
        && let Ok(stored) = store.load(run)
    {
        refuse_if_running(&stored)?;
    }
    let wrong = |error| Failure::of(Exit::Refused, &error);
    // The named host must answer. If it has no record, because it was out of reach when the run began, that of another host is used.
    let named = read_copy(host, run, transport).await?;
    let mut found = read_copies(cluster, run, Some(host), transport).await;
    if let Some(named) = named {
        found.insert(0, (host.to_owned(), named));
    }
    let Some((host, _)) = found.first() else {
        // Its markers are set before the hosts have its record.
        return match local {
            Some(_) => Ok(Some(AdoptedRun::own(store.load(run).map_err(wrong)?))),
            None => Ok(None),
        };
    };
    let Some((best, others)) = copies::longest(host, &found) else {
        return Err(Failure::bug("the copy that was just read is gone"));
    };
    if !others.is_empty() {
        context.ui.warn(&format!("the journal copies on {} differ. Using the copy on {host}.", others.join(", ")));
    }
    match local.as_deref().map(|local| copies::relation(local, best)) {
        None | Some(Relation::Lags) => Ok(Some(AdoptedRun {
            stored: restrict_to_inventory(Store::parsed(best).map_err(wrong)?, cluster)?,
            copy: Some(best.to_owned()),
            known: local.map_or(0, |local| local.len() as u64),
        })),
        Some(Relation::Same | Relation::Leads) => Ok(Some(AdoptedRun::own(store.load(run).map_err(wrong)?))),
        Some(Relation::Forks(common)) => Err(diverged(run, host, common)),
    }
}

/// Restricts a host's copy, which an administrator of that host may have written: its texts are made again by this program, all its hosts must
/// be in the inventory, and only the inventory's own commands can run on this machine.
fn restrict_to_inventory(mut stored: Stored, own: &ClusterConfig) -> Result<Stored, Failure> {
    let run = &stored.id;
    stored.plan.cluster.clients.clone_from(&own.clients);
    // Another inventory may list more spare hosts.
    let used: Vec<String> = stored.plan.hosts().into_iter().map(str::to_owned).collect();
    stored.plan.cluster.hosts.retain(|host| used.contains(&host.name) || own.host(&host.name).is_some());
    for host in &mut stored.plan.cluster.hosts {
        let Some(known) = own.host(&host.name) else {
            let text = format!("run {run} has steps on {}, which is not in this inventory", host.name);
            let hint = format!("add {} under `hosts:` of {}, then try again", host.name, own.name);
            return Err(Failure::refused(text).cause("nothing was changed").hint(hint));
        };
        host.freeze.clone_from(&known.freeze);
    }
    stored.plan = stored.plan.redescribed().map_err(|why| {
        Failure::refused(format!("run {run} was started by an incompatible version of etcdops"))
            .cause(why)
            .cause("nothing was changed")
            .hint("resume it with the version that started it")
    })?;
    Ok(stored)
}

/// Refuses if a host's copy continues after this record's end, or differs from it: another process continues the run, or has done so.
pub(crate) async fn refuse_if_continued_elsewhere(run: &AdoptedRun, transport: &dyn Transport) -> Result<(), Failure> {
    let stored = &run.stored;
    let own = match &run.copy {
        Some(text) => Some(text.clone()),
        None => Store::new(folders::runs()).text(&stored.id).map_err(|error| Failure::of(Exit::Refused, &error))?,
    };
    let own = own.unwrap_or_default();
    for (host, copy) in read_copies(&stored.plan.cluster, &stored.id, None, transport).await {
        match copies::relation(&own, &copy) {
            Relation::Same | Relation::Leads => {}
            Relation::Lags => {
                if let Ok(later) = Store::parsed(copies::whole(&copy)) {
                    refuse_if_running(&later)?;
                }
                return Err(Failure::refused(format!(
                    "run {} was continued from another machine: {host} has a newer journal",
                    stored.id
                ))
                .cause("nothing was changed")
                .hint(format!("once no other process is running it: etcdops resume {} --from {host}", stored.id)));
            }
            Relation::Forks(common) => return Err(diverged(&stored.id, &host, common)),
        }
    }
    Ok(())
}

/// The run's record from its hosts, if another bastion has brought it to its end. Refuses if one has only carried it on.
pub(crate) async fn ended_elsewhere(run: &AdoptedRun, transport: &dyn Transport) -> Result<Option<Stored>, Failure> {
    let Err(refused) = refuse_if_continued_elsewhere(run, transport).await else {
        return Ok(None);
    };
    let later = newer_record(&run.stored, transport).await;
    let is_over = |later: &Stored| later.state.abandoned || later.state.ended == Some(RunOutcome::Done);
    later.filter(is_over).map(Some).ok_or(refused)
}

/// How another bastion has ended the run.
pub(crate) fn end_in_words(later: &Stored) -> String {
    if later.state.abandoned {
        return format!("Run {} was abandoned from another machine.", later.id);
    }
    let who = later.state.operator.as_ref().map_or("another operator", |operator| operator.who.as_str());
    format!("Run {} is already done. {who} finished it from another machine.", later.id)
}

fn diverged(run: &RunId, host: &str, common: usize) -> Failure {
    let own = Store::new(folders::runs()).journal_of(run);
    let own = own.display();
    Failure::refused(format!(
        "the local journal of run {run} and its copy on {host} differ after record {common}"
    ))
    .cause("another machine resumed it while it was still running here, so nothing was changed")
    .hint(format!(
        "to use the copy on {host}, move the local journal: mv {own} {own}.aside\nthen run: etcdops resume {run} --from {host}"
    ))
}

/// Refuses if a process on this machine is still carrying out the run.
pub(crate) fn refuse_if_running(stored: &Stored) -> Result<(), Failure> {
    let Some(by) = &stored.state.operator else {
        return Ok(());
    };
    if stored.state.ended.is_none() && operator::lives(by) == Some(true) {
        return Err(Failure::refused(format!("run {} is still running (process {} of {})", stored.id, by.pid, by.who))
            .cause("nothing was changed")
            .hint("wait for the run, or interrupt it with Ctrl-C in its terminal"));
    }
    Ok(())
}

/// The run's copy on each reachable host, except one.
pub(super) async fn read_copies(
    cluster: &ClusterConfig,
    run: &RunId,
    but: Option<&str>,
    transport: &dyn Transport,
) -> Vec<(String, String)> {
    let hosts = cluster.hosts.iter().filter(|host| Some(host.name.as_str()) != but);
    let asked = hosts.map(|host| async move { (host.name.clone(), read_copy(&host.name, run, transport).await) });
    let answers = futures_util::future::join_all(asked).await;
    let found = answers.into_iter().filter_map(|(host, copy)| Some((host, copy.ok()??)));
    found.collect()
}

async fn read_copy(host: &str, run: &RunId, transport: &dyn Transport) -> Result<Option<String>, Failure> {
    Ok(ask_host(host, op::ReadJournal { run: run.clone() }, transport, HOST_LOOK_BOUND).await?)
}

/// The record that hosts have of the run, if another bastion has continued it. It replaces the one on this machine if the run has ended.
pub(crate) async fn newer_record(stored: &Stored, transport: &dyn Transport) -> Option<Stored> {
    let store = Store::new(folders::runs());
    let own = store.text(&stored.id).ok()??;
    let found = adopt::read_copies(&stored.plan.cluster, &stored.id, None, transport).await;
    let longer = found.iter().map(|(_, copy)| copies::whole(copy));
    // The last records on this machine may have reached no host before another bastion took over.
    let longer = longer.filter(|copy| match copies::relation(&own, copy) {
        Relation::Lags => true,
        Relation::Forks(common) => common > 0,
        Relation::Same | Relation::Leads => false,
    });
    let longest = longer.max_by_key(|copy| copy.len())?;
    let later = Store::parsed(longest).ok()?;
    let is_over = later.state.abandoned || later.state.ended == Some(RunOutcome::Done);
    let goes_on = copies::relation(&own, longest) == Relation::Lags;
    if !is_over && !goes_on {
        return None;
    }
    if is_over && goes_on {
        // If this fails, the hosts are asked again the next time.
        let _kept = store.open(&stored.id, stored.bytes, Some(longest));
    }
    Some(later)
}
