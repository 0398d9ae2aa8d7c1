//! The log messages of etcd and systemd whose meaning is known. Hosts filter their logs by these tables, and `step::explain` interprets the result.

mod links;
mod own;

use super::{ActiveState, ServiceState};
use crate::base::hint::{Command, Hint, etcdops};

pub use self::links::{CLIENT, LINK_SIGNS, LinkSign, SERVER, Side};
pub use self::own::{Fact, PORT_IN_USE, SIGNS, Sign, When, advise_replacing_empty_member};

/// The template variable for the host of a member. It stands for all hosts that share an explanation.
pub const HOST: &str = "{host}";
/// The template variable for the host in a command that takes only one.
pub const SINGLE_HOST: &str = "{single host}";
/// The template variable for the name of a member.
pub const MEMBER: &str = "{member}";

/// Why a member does not work, as far as its host and the logs of its peers show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    Stopped,
    Fenced,
    /// The data is intact, but a fault on the host stops etcd.
    CannotStart,
    CrashLoop,
    /// etcd runs, but lacks a resource.
    Impaired,
    /// etcd has exited because it reached no peer.
    PeersUnreachable,
    /// etcd runs, but its connections to a peer fail.
    LinkFails,
    /// etcd does not serve its peers at the URL that they use.
    PeerUrlWrong,
    /// The endpoint that etcdops uses has another scheme than etcd's listener.
    EndpointWrong,
    /// The member has committed Raft entries that the cluster lacks.
    AheadOfCluster,
    DatabaseCorrupt,
    /// The data directory is empty, or unusable for another reason than a corrupt database.
    DataLost,
    Removed,
    /// The host has neither etcd nor its data.
    NotInstalled,
}

impl Reason {
    /// Whether a restart cannot help, because the data or the membership is lost.
    pub fn is_lost(self) -> bool {
        matches!(self, Self::DatabaseCorrupt | Self::DataLost | Self::Removed | Self::NotInstalled)
    }
}

/// A write has failed for lack of blocks or inodes.
pub const NO_SPACE: &str = "no space left on device";

/// etcd has finished its start, so earlier messages did not prevent it.
pub const READY: &str = "ready to serve client requests";

/// etcd was running until it was told to stop.
pub const STOPPING: [&str; 2] = ["received signal", "received terminated signal"];

/// The state of Raft that etcd has loaded from its WAL.
pub const RAFT_STATE: &str = "newRaft ";

/// The member has a leader again.
pub const HAS_LEADER: [&str; 2] = ["elected leader", "changed leader from"];

/// The connection to the peer in this line works again.
pub const PEER_ACTIVE: &str = "became active";

/// A new member got the member list from none of its peers.
pub const NO_PEER_RESPONDS: &str = "cannot fetch cluster info from peer urls";

/// systemd has given up waiting for etcd to start.
pub const START_TIMED_OUT: &str = "start operation timed out";

/// systemd has given up waiting for etcd to stop.
pub const STOP_TIMED_OUT: &str = "State 'stop-sigterm' timed out. Killing.";

impl ServiceState {
    /// Whether the last finished start ended because no peer responded.
    pub fn could_not_join(&self) -> bool {
        self.last_finished_log().iter().any(|line| line.contains(NO_PEER_RESPONDS))
    }

    /// Whether etcd has shut down after a signal. A unit that systemd stops because of a timeout is `failed` instead.
    pub fn was_stopped_on_request(&self) -> bool {
        let is_stop = |line: &String| STOPPING.iter().any(|pattern| line.contains(pattern));
        self.unit.active == ActiveState::Inactive && self.logs.last.iter().any(is_stop)
    }

    /// Whether etcd has exited after a write failed for lack of space.
    pub(super) fn ran_out_of_space(&self) -> bool {
        let mut since_ready = self.last_finished_log().iter().rev().take_while(|line| !line.contains(READY));
        self.is_down() && !self.was_stopped_on_request() && since_ready.any(|line| line.contains(NO_SPACE))
    }

    /// The log that tells how etcd ended. In a crash loop, the current start has not failed yet.
    pub fn last_finished_log(&self) -> &[String] {
        if self.has_just_crashed() { &self.logs.previous } else { &self.logs.last }
    }
}

/// Whether the line has all these words.
pub fn contains_all(line: &str, fragments: &[&str]) -> bool {
    fragments.iter().all(|word| line.contains(word))
}

/// The messages that an inspection keeps from the log of the last start.
pub fn startup_patterns() -> String {
    let others = [READY, START_TIMED_OUT, STOP_TIMED_OUT].into_iter().chain(STOPPING);
    format_patterns(SIGNS.iter().map(|sign| sign.fragments), others)
}

/// The messages that an inspection keeps however old they are.
pub fn persistent_patterns() -> String {
    format_patterns(SIGNS.iter().filter(|sign| sign.when == When::Always).map(|sign| sign.fragments), [RAFT_STATE])
}

/// The messages that are searched in the recent log of a running member.
pub fn runtime_patterns() -> String {
    let own = SIGNS.iter().filter(|sign| sign.when.includes_running()).map(|sign| sign.fragments);
    let links = LINK_SIGNS.iter().map(|sign| sign.fragments);
    format_patterns(own.chain(links), [READY, PEER_ACTIVE, RAFT_STATE].into_iter().chain(HAS_LEADER))
}

/// One message on each line, with tabs between its words, as `log_search.sh` reads them.
fn format_patterns(
    signs: impl Iterator<Item = &'static [&'static str]>,
    others: impl IntoIterator<Item = &'static str>,
) -> String {
    let all: Vec<String> =
        signs.map(|fragments| fragments.join("\t")).chain(others.into_iter().map(str::to_owned)).collect();
    all.join("\n")
}

pub fn start_command() -> Command {
    etcdops("start").arg(HOST)
}

pub fn logs_command() -> Command {
    etcdops("logs").arg(HOST)
}

pub fn replace_command() -> Command {
    etcdops("replace-member").arg(MEMBER)
}

/// A manual repair, followed by the start of etcd.
pub fn then_start(repair: impl Into<Hint>) -> Hint {
    Hint::repair(repair).and_run(start_command())
}

/// A manual repair, followed by a restart of etcd.
pub fn then_restart(repair: impl Into<Hint>) -> Hint {
    Hint::repair(repair).and_run(etcdops("restart").arg(HOST))
}
