//! Causes accidents in the playground.
//!
//! Hosts and ports come only from the playground's state file, and never from an inventory, a flag or a variable.

use std::path::Path;
use std::time::{Duration, Instant};

use serde::Serialize;

use super::down::{kill_hosts, kill_members};
use super::health::{connect, list_running_voters, query_members};
use super::keys::Keys;
use super::layout::{DATA_DIR, delete_from_host, host_dir, set_setting};
use super::lock::lock;
use super::power::{is_powered_off, power_off};
use super::state::{PlayHost, PlaygroundState};
use super::up::{start_all, wait_until_healthy};
use super::{PlaygroundError, map_io_error};
use crate::cluster::observed::{MemberHealth, Observed};

/// How far above the size of the database its quota is set.
const QUOTA_HEADROOM: u64 = 8 << 20;

const RESTART_TIMEOUT: Duration = Duration::from_secs(30);
const ELECTION_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Accident {
    /// Power off one host
    DeadHost,
    /// Power off enough hosts to lose quorum
    LostQuorum,
    /// Kill all members and delete their data directories
    LostData,
    /// Lower the quota and fill the database
    FullDatabase,
    /// Delete all keys
    DeletedKeys,
}

/// What an accident has done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Damage {
    PoweredOff { hosts: Vec<String> },
    DataDeleted { hosts: Vec<String> },
    DatabaseFull { quota: u64 },
    KeysDeleted { count: u64 },
}

/// `host` selects the victim of [`Accident::DeadHost`]. The default is the last running voter.
pub async fn cause(root: &Path, accident: Accident, host: Option<&str>) -> Result<Damage, PlaygroundError> {
    let state = &PlaygroundState::load(root)?.ok_or(PlaygroundError::NotFound)?;
    let _lock = lock(root)?;
    let observed = &query_members(root, state, &connect(root, state)).await;

    match accident {
        Accident::DeadHost => {
            let victim = choose_victim(root, state, observed, host)?;
            let damage = power_off_and_report(root, &[victim]).await?;
            if list_running_voters(root, state, observed).len() >= observed.model().quorum_size() {
                wait_for_election(root, state).await;
            }
            Ok(damage)
        }
        Accident::LostQuorum => {
            if !observed.quorum_verified {
                return Err(PlaygroundError::NoQuorum);
            }
            let voters = list_running_voters(root, state, observed);
            let survivors = observed.model().quorum_size() - 1;
            power_off_and_report(root, voters.get(survivors..).unwrap_or_default()).await
        }
        Accident::LostData => delete_data(root, state).await,
        Accident::FullDatabase => fill_database(root, state, observed).await,
        Accident::DeletedKeys => match Keys::connect(root, state).await?.delete_all().await? {
            0 => Err(PlaygroundError::NoKeys),
            count => Ok(Damage::KeysDeleted { count }),
        },
    }
}

fn choose_victim<'s>(
    root: &Path,
    state: &'s PlaygroundState,
    observed: &Observed,
    name: Option<&str>,
) -> Result<&'s PlayHost, PlaygroundError> {
    let Some(name) = name else {
        return list_running_voters(root, state, observed).pop().ok_or(PlaygroundError::NoMemberRuns);
    };

    let host = state.host(name).ok_or_else(|| PlaygroundError::UnknownHost { host: name.to_owned() })?;
    if is_powered_off(root, name) {
        return Err(PlaygroundError::AlreadyOff { host: name.to_owned() });
    }
    Ok(host)
}

async fn power_off_and_report(root: &Path, hosts: &[&PlayHost]) -> Result<Damage, PlaygroundError> {
    power_off(root, hosts).await?;
    Ok(Damage::PoweredOff { hosts: names(hosts) })
}

/// Waits until the remaining members serve again, so that the next command sees the lasting damage. If they do not,
/// `health` reports that.
async fn wait_for_election(root: &Path, state: &PlaygroundState) {
    let deadline = Instant::now() + ELECTION_TIMEOUT;
    let transport = connect(root, state);
    while !query_members(root, state, &transport).await.quorum_verified && Instant::now() < deadline {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// A host that is powered off keeps its data.
async fn delete_data(root: &Path, state: &PlaygroundState) -> Result<Damage, PlaygroundError> {
    let has_data = |host: &&PlayHost| host_dir(root, &host.name).join(DATA_DIR).exists();
    let hosts: Vec<&PlayHost> =
        state.hosts.iter().filter(has_data).filter(|host| !is_powered_off(root, &host.name)).collect();
    if hosts.is_empty() {
        return Err(PlaygroundError::NoData);
    }

    kill_hosts(root, &hosts).await?;
    for host in &hosts {
        delete_from_host(root, &host.name, DATA_DIR).map_err(map_io_error("delete a data directory in", root))?;
    }
    Ok(Damage::DataDeleted { hosts: names(&hosts) })
}

/// etcd's default quota is 2 GiB, so the members are first restarted with a small one.
async fn fill_database(root: &Path, state: &PlaygroundState, observed: &Observed) -> Result<Damage, PlaygroundError> {
    let voters = list_running_voters(root, state, observed);
    let mut members = observed.members.iter().filter(|row| row.member.is_some());
    if voters.len() != members.clone().count()
        || !observed.quorum_verified
        || members.any(|row| row.standing != MemberHealth::Healthy)
    {
        return Err(PlaygroundError::Degraded);
    }

    let size = observed.members.iter().filter_map(|row| row.db_size).max().unwrap_or_default();
    let quota = size.next_multiple_of(1 << 20) + QUOTA_HEADROOM;
    for host in &state.hosts {
        set_setting(root, &host.name, "QUOTA_BACKEND_BYTES", &quota.to_string())?;
    }

    let transport = connect(root, state);
    kill_members(root, &voters).await?;
    start_all(root, state, &names(&voters), &transport, &|_| ()).await?;
    wait_until_healthy(root, state, &transport, RESTART_TIMEOUT).await?;

    Keys::connect(root, state).await?.fill_database(quota).await?;
    Ok(Damage::DatabaseFull { quota })
}

fn names(hosts: &[&PlayHost]) -> Vec<String> {
    hosts.iter().map(|host| host.name.clone()).collect()
}
