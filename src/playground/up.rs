//! Creates the playground, or starts its dead members again.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::down::refuse_foreign_files;
use super::health::{MemberResponse, connect, has_member, is_running, member_responses, query_members};
use super::layout::{host_dir, log_path, write_host, write_inventory};
use super::lock::make_and_lock;
use super::power::power_on_all;
use super::process::holders;
use super::state::{PlayHost, PlaygroundState};
use super::{PlaygroundError, binary, certificates, log, ports};
use crate::base::clock::now;
use crate::base::duration::Span;
use crate::base::humanize::format_count;
use crate::base::ownership::delete_empty_directory;
use crate::cluster::member::Member;
use crate::cluster::observed::Observed;
use crate::op::{self, Call, CallTarget, NoProgress};
use crate::transport::Transport;

/// The default number of members of `up`.
const MEMBERS: usize = 3;

/// The time limit for starting a process.
const START_TIMEOUT: Span = Span::seconds(20);

/// The requested values; `None` means the existing one, or the default.
#[derive(Clone, Debug, Default)]
pub struct Options {
    pub members: Option<usize>,
    /// Hosts without a member, for `add-member`.
    pub spare: Option<usize>,
    /// The binary, or its directory.
    pub etcd: Option<PathBuf>,
    /// See [`PlaygroundState::for_rehearsal`].
    pub is_rehearsal: bool,
    /// Serve the v2 API if the version has it.
    pub enables_v2: bool,
    /// See [`PlaygroundState::with_last_members`]. A new playground ignores them.
    pub last_members: Vec<Member>,
    /// The time to wait for health.
    pub timeout: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpKind {
    New,
    /// These hosts had no living process.
    StartedAgain(Vec<String>),
    Already,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Up {
    pub kind: UpKind,
    pub state: PlaygroundState,
    /// The hosts that were powered off.
    pub powered_on: Vec<String>,
    /// The number of members now.
    pub members: usize,
}

/// Creates the playground and waits until it is healthy. `tell` gets a line for each slow step.
///
/// In an existing playground, all hosts are powered on, and the members that do not run are started again.
pub async fn up(root: &Path, options: &Options, tell: &(dyn Fn(&str) + Sync)) -> Result<Up, PlaygroundError> {
    let members = options.members.unwrap_or(MEMBERS);
    if !(1..=9).contains(&members) || options.spare.is_some_and(|spare| spare > 9) {
        return Err(PlaygroundError::InvalidMemberCount { asked: members });
    }

    let _lock = make_and_lock(root)?;
    let (state, is_new) = if let Some(state) = PlaygroundState::load(root)? {
        check_same(&state, options)?;
        (state.with_last_members(&options.last_members), false)
    } else {
        let made = make(root, members, options).await;
        // Leaves no empty directory behind. Best effort: another error is reported.
        (made.inspect_err(|_| drop(delete_empty_directory(root)))?, true)
    };

    for host in &state.hosts {
        write_host(root, &state, host)?;
    }
    write_inventory(root, &state)?;

    let powered_on = power_on_all(root, &state).await?;
    let transport = connect(root, &state);
    let dead = dead_hosts(root, &state, &transport).await;
    if !dead.is_empty() {
        start_all(root, &state, &dead, &transport, tell).await?;
    }
    let members = wait_until_healthy(root, &state, &transport, options.timeout).await?;

    let kind = match (is_new, dead.is_empty()) {
        (true, _) => UpKind::New,
        (false, true) => UpKind::Already,
        (false, false) => UpKind::StartedAgain(dead),
    };
    Ok(Up { kind, state, powered_on, members })
}

/// Chooses the etcd and the ports of a new playground, and saves them before anything else is written.
async fn make(root: &Path, members: usize, options: &Options) -> Result<PlaygroundState, PlaygroundError> {
    refuse_foreign_files(root)?;
    let (etcd, version) = binary::find(options.etcd.as_deref()).await?;
    let count = 2 * (members + options.spare.unwrap_or_default());
    let ports = ports::choose(count, root).ok_or(PlaygroundError::NoPorts { count })?;
    let mut state = PlaygroundState::new(etcd, version, now(), &ports, members);
    state.enables_v2 = options.enables_v2 && version.has_v2_api();
    if options.is_rehearsal {
        certificates::write(root)?;
        state = state.for_rehearsal();
    }
    state.save(root)?;
    Ok(state)
}

/// An existing playground must match the request, as far as it is specified.
fn check_same(state: &PlaygroundState, options: &Options) -> Result<(), PlaygroundError> {
    let members = state.members().count();
    let spare = state.hosts.len() - members;
    let different = |there: String, asked: String| Err(PlaygroundError::ConfigMismatch { there, asked });
    if options.members.is_some_and(|asked| asked != members) || options.spare.is_some_and(|asked| asked != spare) {
        let asked_members = options.members.unwrap_or(members);
        let asked_spare = options.spare.unwrap_or(spare);
        return different(size(members, spare), size(asked_members, asked_spare));
    }
    if let Some(given) = &options.etcd {
        let asked = binary::locate(Some(given))?;
        if asked != state.etcd {
            return different(state.etcd.display().to_string(), asked.display().to_string());
        }
    }
    Ok(())
}

fn size(members: usize, spare: usize) -> String {
    let members = format_count(members as u64, "member", "members");
    match spare {
        0 => members,
        _ => format!("{members} and {}", format_count(spare as u64, "spare host", "spare hosts")),
    }
}

/// Hosts whose process should run and does not. If some processes run, the member list decides about the others: a host whose member was
/// removed, or that never had one, stays as it is.
async fn dead_hosts(root: &Path, state: &PlaygroundState, transport: &dyn Transport) -> Vec<String> {
    let runs = |host: &&PlayHost| is_running(root, host);
    let (running, stopped): (Vec<&PlayHost>, Vec<&PlayHost>) = state.hosts.iter().partition(runs);
    let observed = if running.is_empty() || stopped.is_empty() {
        Observed::default()
    } else {
        query_members(root, state, transport).await
    };
    stopped.into_iter().filter(|host| has_member(root, state, host, &observed)).map(|host| host.name.clone()).collect()
}

pub(super) async fn start_all(
    root: &Path,
    state: &PlaygroundState,
    dead: &[String],
    transport: &dyn Transport,
    tell: &(dyn Fn(&str) + Sync),
) -> Result<(), PlaygroundError> {
    let hosts: Vec<&PlayHost> = state.hosts.iter().filter(|host| dead.contains(&host.name)).collect();
    for host in &hosts {
        check_startable(root, host)?;
    }
    tell(&format!("starting etcd {} on {}", state.version, dead.join(", ")));
    for host in hosts {
        let op = op::Start { enable: false, unfence: false };
        let start =
            Call { to: CallTarget::Host { host: host.name.clone(), op: op.into(), tag: None }, timeout: START_TIMEOUT };
        let started = transport.perform(&start, &NoProgress).await;
        started.map_err(|source| PlaygroundError::Start { host: host.name.clone(), source })?;
    }
    Ok(())
}

fn check_startable(root: &Path, host: &PlayHost) -> Result<(), PlaygroundError> {
    let data = host_dir(root, &host.name).join("data");
    if let Some(&pid) = holders(&data).first() {
        return Err(PlaygroundError::DirInUse { host: host.name.clone(), pid, path: data });
    }
    match [host.client_port, host.peer_port].into_iter().find(|port| !ports::is_free(*port)) {
        Some(port) => Err(PlaygroundError::PortTaken { host: host.name.clone(), port }),
        None => Ok(()),
    }
}

/// Returns the number of members.
pub(super) async fn wait_until_healthy(
    root: &Path,
    state: &PlaygroundState,
    transport: &dyn Transport,
    timeout: Duration,
) -> Result<usize, PlaygroundError> {
    let end = Instant::now() + timeout;
    loop {
        let observed = query_members(root, state, transport).await;
        let mut healthy = 0;
        let mut unhealthy = Vec::new();
        for (host, response) in member_responses(root, state, &observed) {
            match response {
                MemberResponse::Healthy { .. } => healthy += 1,
                MemberResponse::NoMember => {}
                MemberResponse::NoProcess | MemberResponse::PoweredOff => {
                    let log = log::last_lines(&log_path(root, &host), 5);
                    return Err(PlaygroundError::Died { host, log });
                }
                MemberResponse::Unhealthy(reason) => unhealthy.push(format!("{host}: {reason}")),
            }
        }

        if unhealthy.is_empty() {
            return if healthy > 0 { Ok(healthy) } else { Err(PlaygroundError::NoMemberRuns) };
        }
        if Instant::now() >= end {
            return Err(PlaygroundError::NotHealthy { waited: timeout, status: unhealthy.join("; ") });
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::version::Version;

    #[test]
    fn an_existing_playground_must_match_the_request() {
        let created = "2026-11-20T13:00:00Z".parse().unwrap();
        let state = PlaygroundState::new("/x/etcd".into(), Version::new(3, 5, 0), created, &[1, 2, 3, 4], 1);
        let mut options = Options { members: Some(1), ..Options::default() };
        check_same(&state, &options).unwrap();
        options.members = Some(3);
        let error = check_same(&state, &options).unwrap_err().to_string();
        assert!(error.contains("1 member and 1 spare host") && error.contains("3 members and 1 spare host"), "{error}");
    }
}
