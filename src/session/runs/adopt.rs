//! Chooses between a run's local journal and its copies on the hosts.

use crate::base::hint::{Hint, etcdops};
use crate::base::id::RunId;
use crate::base::join::join_all;
use crate::cluster::host::{ClusterConfig, Host};
use crate::engine::event::RunOutcome;
use crate::engine::run::journal::FileJournal;
use crate::engine::run::journal_copies::{self, Relation};
use crate::engine::run::operator;
use crate::engine::run::store::{Store, StoredRun};
use crate::op::query::HOST_QUERY_TIMEOUT;
use crate::op::{self};
use crate::session::bastion::dirs;
use crate::session::settings::lost_hosts::LostHost;
use crate::session::{Context, Exit, Failure};
use crate::transport::{Transport, query_host};

/// A run that can be resumed here. Nothing is written until the operator confirms.
pub(crate) struct AdoptedRun {
    pub(crate) stored: StoredRun,
    /// The host's copy that will replace the local journal, if any.
    host_journal: Option<String>,
    /// The length of the local journal in bytes when it was read.
    local_len: u64,
}

impl AdoptedRun {
    pub(crate) fn from_local(stored: StoredRun) -> Self {
        Self { local_len: stored.bytes, stored, host_journal: None }
    }

    /// Stores the journal locally and locks it. Fails if the local journal has grown since it was read, which can
    /// happen during a prompt.
    pub(crate) fn open_journal(&self) -> Result<FileJournal, Failure> {
        let cluster = &self.stored.plan.cluster;
        Store::new(dirs::runs())
            .open(&self.stored.id, &cluster.name, self.local_len, self.host_journal.as_deref())
            .map_err(|error| crate::session::bastion::local_disk::explain_unopened_journal(&error, cluster))
    }
}

fn is_done_or_abandoned(stored: &StoredRun) -> bool {
    stored.state.abandoned || stored.state.ended == Some(RunOutcome::Done)
}

/// A run from another bastion needs its full ID, because only that bastion can resolve abbreviations.
pub(crate) fn parse_full_run_id(name: &str) -> Result<RunId, Failure> {
    name.parse().map_err(|_| {
        Failure::usage(format!("`{name}` is not a full run ID"))
            .hint(Hint::when("to see the IDs of unfinished runs", etcdops("health")))
    })
}

/// Loads a run's journal from `host`, or a longer version of it from another host or this machine. Returns `None` if no
/// journal is found, which means that the run was interrupted before its first change.
pub(crate) async fn find_run(
    context: &Context,
    run: &RunId,
    host: &str,
    cluster: &ClusterConfig,
    transport: &dyn Transport,
) -> Result<Option<AdoptedRun>, Failure> {
    let store = context.runs();
    let to_failure = |error| Failure::from_error(Exit::Refused, &error);
    let local = store.read_journal(run).map_err(|error| Failure::from_error(Exit::Refused, &error))?;
    if local.is_some()
        && let Ok(stored) = store.load(run)
    {
        refuse_if_running(&stored)?;
    }

    let copies = read_journal_copies(cluster, run, host, transport).await?;
    let Some((host, _)) = copies.first() else {
        // A run sets its markers before it copies its journal to the hosts.
        return match local {
            Some(_) => Ok(Some(AdoptedRun::from_local(store.load(run).map_err(to_failure)?))),
            None => Ok(None),
        };
    };

    let Some(longest) = journal_copies::find_longest_copy(host, &copies) else {
        return Err(Failure::bug("the copy that was just read is gone"));
    };
    if !longest.diverged_hosts.is_empty() {
        let others = longest.diverged_hosts.join(", ");
        context.ui.warn(&format!("the journal copies on {others} differ. Using the copy on {host}."));
    }

    match local.as_deref().map(|local| journal_copies::compare_journals(local, longest.text)) {
        None | Some(Relation::Behind) => Ok(Some(AdoptedRun {
            stored: restrict_to_inventory(context, Store::parse_journal(longest.text).map_err(to_failure)?, cluster)?,
            host_journal: Some(longest.text.to_owned()),
            local_len: local.map_or(0, |local| local.len() as u64),
        })),
        Some(Relation::Same | Relation::Ahead) => {
            Ok(Some(AdoptedRun::from_local(store.load(run).map_err(to_failure)?)))
        }
        Some(Relation::Diverged(common)) => Err(diverged_journal_error(run, host, common)),
    }
}

/// Loads the longest journal of a run that the hosts have, only to show it. None of the guards of [`find_run`] apply,
/// because nothing is executed or stored.
pub(crate) async fn read_remote_run(
    run: &RunId,
    host: &str,
    cluster: &ClusterConfig,
    transport: &dyn Transport,
) -> Result<Option<StoredRun>, Failure> {
    let copies = read_journal_copies(cluster, run, host, transport).await?;
    let Some(longest) = copies.first().and_then(|(host, _)| journal_copies::find_longest_copy(host, &copies)) else {
        return Ok(None);
    };
    let mut stored = Store::parse_journal(longest.text).map_err(|error| Failure::from_error(Exit::Refused, &error))?;

    // The run of another version may have actions that this one cannot describe. It keeps its own text then.
    if let Ok(plan) = stored.plan.regenerate_descriptions() {
        stored.plan = plan;
    }
    Ok(Some(stored))
}

/// The journals of a run with their hosts, that of `host` first. That host must respond. It has no journal if it was
/// unreachable when the run began.
async fn read_journal_copies(
    cluster: &ClusterConfig,
    run: &RunId,
    host: &str,
    transport: &dyn Transport,
) -> Result<Vec<(String, String)>, Failure> {
    let named_copy = read_host_journal(host, run, transport).await?;
    let mut copies = read_host_journals(cluster, run, Some(host), transport).await;
    if let Some(text) = named_copy {
        copies.insert(0, (host.to_owned(), text));
    }
    Ok(copies)
}

/// Sanitizes a journal from a host, whose administrator could have edited it. Descriptions are regenerated, all hosts
/// with steps must be in the inventory, and only the inventory's commands can run on this machine.
fn restrict_to_inventory(
    context: &Context,
    mut stored: StoredRun,
    inventory: &ClusterConfig,
) -> Result<StoredRun, Failure> {
    let lost_hosts = rebuild_lost_hosts(context, &stored, inventory)?;
    let run = &stored.id;
    stored.plan.cluster.clients.clone_from(&inventory.clients);

    // Another inventory may list more spare hosts.
    let used_hosts: Vec<String> = stored.plan.hosts().into_iter().map(str::to_owned).collect();
    stored.plan.cluster.hosts.retain(|host| used_hosts.contains(&host.name) || inventory.host(&host.name).is_some());
    for host in &mut stored.plan.cluster.hosts {
        let Some(known) = inventory.host(&host.name) else {
            let text = format!("run {run} has steps on {}, which is not in this inventory", host.name);
            let hint = format!("add {} under `hosts:` of {}, then try again", host.name, inventory.name);
            return Err(Failure::refused(text).cause("nothing was changed").hint(hint));
        };
        host.freeze.clone_from(&known.freeze);
    }
    stored.plan.cluster.hosts.extend(lost_hosts);

    stored.plan = stored.plan.regenerate_descriptions().map_err(|reason| {
        Failure::refused(format!("run {run} was started by an incompatible version of etcdops"))
            .cause(reason)
            .cause("nothing was changed")
            .hint("resume it with the version that started it")
    })?;
    Ok(stored)
}

/// The dead hosts of the run that the inventory lacks, so that its guards still test them. Only their addresses are
/// taken from the journal.
fn rebuild_lost_hosts(context: &Context, stored: &StoredRun, inventory: &ClusterConfig) -> Result<Vec<Host>, Failure> {
    let plan = &stored.plan;
    let mut hosts = Vec::new();
    for planned in &plan.cluster.hosts {
        if !plan.dead.contains(&planned.name) || inventory.host(&planned.name).is_some() {
            continue;
        }

        let lost = LostHost {
            name: &planned.name,
            peer_urls: planned.peer_url.as_slice(),
            client_urls: planned.client_url.as_slice(),
        };
        hosts.extend(lost.to_host(&context.load_host_template(&inventory.name)?, inventory));
    }
    Ok(hosts)
}

/// Fails if a host's journal is ahead of ours or has diverged, which means that another process resumed the run.
pub(crate) async fn refuse_if_continued_elsewhere(run: &AdoptedRun, transport: &dyn Transport) -> Result<(), Failure> {
    let stored = &run.stored;
    let own = match &run.host_journal {
        Some(text) => Some(text.clone()),
        None => Store::new(dirs::runs())
            .read_journal(&stored.id)
            .map_err(|error| Failure::from_error(Exit::Refused, &error))?,
    };
    let own = own.unwrap_or_default();

    for (host, copy) in read_host_journals(&stored.plan.cluster, &stored.id, None, transport).await {
        match journal_copies::compare_journals(&own, &copy) {
            Relation::Same | Relation::Ahead => {}
            Relation::Behind => {
                if let Ok(later) = Store::parse_journal(journal_copies::trim_partial_line(&copy)) {
                    refuse_if_running(&later)?;
                }
                return Err(Failure::refused(format!(
                    "run {} was continued from another machine: {host} has a newer journal",
                    stored.id
                ))
                .cause("nothing was changed")
                .hint(Hint::after(
                    "once no other process is running it",
                    etcdops("resume").arg(&stored.id).arg("--from").arg(host),
                )));
            }
            Relation::Diverged(common) => return Err(diverged_journal_error(&stored.id, &host, common)),
        }
    }
    Ok(())
}

/// Returns the hosts' record if another bastion has finished or abandoned the run. Fails if another bastion has resumed
/// it without finishing.
pub(crate) async fn find_remote_completion(
    run: &AdoptedRun,
    transport: &dyn Transport,
) -> Result<Option<StoredRun>, Failure> {
    let Err(refused) = refuse_if_continued_elsewhere(run, transport).await else {
        return Ok(None);
    };
    let later = fetch_newer_record(&run.stored, transport).await;
    match later {
        Some(later) if is_done_or_abandoned(&later) => Ok(Some(later)),
        _ => Err(refused),
    }
}

/// How another bastion has ended the run.
pub(crate) fn describe_remote_completion(later: &StoredRun) -> String {
    if later.state.abandoned {
        return format!("Run {} was abandoned from another machine.", later.id);
    }
    let who = later.state.operator.as_ref().map_or("another operator", |operator| operator.who.as_str());
    format!("Run {} is already done. {who} finished it from another machine.", later.id)
}

fn diverged_journal_error(run: &RunId, host: &str, common: usize) -> Failure {
    let own = Store::new(dirs::runs()).journal_path(run);
    let own = own.display();
    Failure::refused(format!("the local journal of run {run} and its copy on {host} differ after record {common}"))
        .cause("another machine resumed it while it was still running here, so nothing was changed")
        .hint(
            Hint::repair(format!("to use the copy on {host}, move the local journal: mv {own} {own}.aside"))
                .then(etcdops("resume").arg(run).arg("--from").arg(host)),
        )
}

/// Fails if a process on this machine is still executing the run.
pub(crate) fn refuse_if_running(stored: &StoredRun) -> Result<(), Failure> {
    let Some(executor) = &stored.state.operator else {
        return Ok(());
    };
    if stored.state.ended.is_none() && operator::is_process_alive(executor) == Some(true) {
        return Err(Failure::refused(format!(
            "run {} is still running (process {} of {})",
            stored.id, executor.pid, executor.who
        ))
        .cause("nothing was changed")
        .hint("wait for the run, or interrupt it with Ctrl-C in its terminal"));
    }
    Ok(())
}

/// Reads the run's journal from all reachable hosts other than `except`.
async fn read_host_journals(
    cluster: &ClusterConfig,
    run: &RunId,
    except: Option<&str>,
    transport: &dyn Transport,
) -> Vec<(String, String)> {
    let hosts = cluster.hosts.iter().filter(|host| Some(host.name.as_str()) != except);
    let queries =
        hosts.map(|host| async move { (host.name.clone(), read_host_journal(&host.name, run, transport).await) });
    let responses = join_all(queries).await;
    responses.into_iter().filter_map(|(host, copy)| Some((host, copy.ok()??))).collect()
}

async fn read_host_journal(host: &str, run: &RunId, transport: &dyn Transport) -> Result<Option<String>, Failure> {
    Ok(query_host(host, op::ReadJournal { run: run.clone() }, transport, HOST_QUERY_TIMEOUT).await?)
}

/// The record that hosts have of the run, if another bastion has continued it. It replaces the local record if the run
/// has ended.
pub(crate) async fn fetch_newer_record(stored: &StoredRun, transport: &dyn Transport) -> Option<StoredRun> {
    let store = Store::new(dirs::runs());
    let own = store.read_journal(&stored.id).ok()??;
    let responses = read_host_journals(&stored.plan.cluster, &stored.id, None, transport).await;

    let copies = responses.iter().map(|(_, copy)| journal_copies::trim_partial_line(copy));
    // The last records on this machine may have reached no host before another bastion took over.
    let continuations = copies.filter(|copy| match journal_copies::compare_journals(&own, copy) {
        Relation::Behind => true,
        Relation::Diverged(common) => common > 0,
        Relation::Same | Relation::Ahead => false,
    });
    let longest = continuations.max_by_key(|copy| copy.len())?;
    let later = Store::parse_journal(longest).ok()?;

    let is_over = is_done_or_abandoned(&later);
    let extends_local = journal_copies::compare_journals(&own, longest) == Relation::Behind;
    if !is_over && !extends_local {
        return None;
    }
    if is_over && extends_local {
        // If this fails, the hosts are asked again the next time.
        let _kept = store.open(&stored.id, &stored.plan.cluster.name, stored.bytes, Some(longest));
    }
    Some(later)
}
