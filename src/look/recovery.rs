//! Everything that a recovery could start from, and what each way would lose.

mod copies;
mod fallen;
mod loss;
#[cfg(test)]
mod tests;
mod ways;

use std::collections::BTreeSet;
use std::path::Path;

use futures_util::future::{join, join_all};
use jiff::Timestamp;
use serde::Serialize;

pub use self::fallen::RevisionDrop;
pub use self::loss::Loss;
use super::record::LastKnown;
use super::{Depth, Evidence, READING_BOUND, observe_with_evidence, see};
use crate::base::duration::Span;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::{Id, Member};
use crate::cluster::observed::Remembered;
use crate::condition::newest::Copies;
use crate::condition::restorable::why_not_restorable;
use crate::condition::unmanaged_voters::UnmanagedVoters;
use crate::op::copy::{CopySeen, discount_blank};
use crate::op::library::LocalTool;
use crate::op::{self, CallError, Look};
use crate::plan::scope::restored_hosts;
use crate::snapshot::choice::{ClusterIdentity, doubt};
use crate::snapshot::kubernetes::has_kubernetes;
use crate::snapshot::{Shelf, StoredBackup};
use crate::transport::{Transport, ask_host};

/// A host, and the copy on it.
type CopyOnHost = (String, Result<CopySeen, CallError>);

/// The findings on the hosts and from the members.
#[derive(Debug, Default)]
pub struct Findings {
    pub evidence: Evidence,
    /// By host, in the inventory's order.
    pub copies: Vec<CopyOnHost>,
    /// The tools on all hosts that answer can raise the revision in a restore.
    pub can_raise: bool,
}

/// A verified backup, as far as it matters here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupFound {
    pub name: String,
    pub taken: Timestamp,
    /// The time since then, in words.
    pub age: String,
    pub revision: u64,
    /// It is what `etcdctl backup` made, with data of the v2 API.
    pub v2: bool,
    /// Why it may be another cluster's.
    pub doubt: Option<String>,
    /// A warning, if it has far fewer keys than the backup before it.
    pub fell: Option<String>,
    /// What is missing compared with the copy from which it was extracted.
    pub lacks: Option<String>,
    /// The members that it contains.
    pub members: Vec<Member>,
    /// It holds objects of Kubernetes.
    pub kubernetes: bool,
    /// It goes further than the newest one: the cluster began again since, under the same ID.
    pub earlier: bool,
}

impl BackupFound {
    /// The backups to choose from: the newest with v2 data, if there is one, and the newest snapshot of this cluster. If there is none, the
    /// newest of all: after a restore, the cluster has a new ID, and there may only be earlier backups. Also the one that goes furthest, if the
    /// newest was taken after the cluster had begun again without its data.
    pub fn of(shelf: &Shelf, cluster: &ClusterConfig, known: &Remembered, now: Timestamp) -> Vec<Self> {
        let urls = known.members.iter().flat_map(|member| member.peer_urls.clone());
        let urls: Vec<String> = urls.collect();
        let ids: Vec<Id> = known.members.iter().map(|member| member.id).collect();
        let whose = ClusterIdentity { id: known.cluster_id, peer_urls: &urls, members: &ids };
        let newest = shelf.newest_of_any_form(known.cluster_id, now).or_else(|| shelf.newest_of_any_form(None, now));
        let reach = |kept: &StoredBackup| kept.manifest.content.store_revision();
        let furthest = newest.and_then(|newest| shelf.furthest(Some(newest.manifest.source.cluster_id?), now));
        let earlier = furthest.filter(|kept| newest.is_some_and(|newest| reach(kept) > reach(newest)));
        let found = [shelf.newest_v2(known.cluster_id, now), newest, earlier];
        let found = found.into_iter().flatten().map(|kept| Self {
            name: kept.manifest.name.clone(),
            taken: kept.manifest.taken,
            age: kept.manifest.age(now),
            revision: kept.manifest.content.store_revision(),
            v2: kept.manifest.is_v2_backup(),
            doubt: doubt(&kept.manifest, cluster, whose),
            fell: shelf.key_loss_warning(kept),
            lacks: kept.manifest.lacks(),
            members: kept.manifest.content.members.clone(),
            kubernetes: match &kept.manifest.encrypted {
                Some(encrypted) => encrypted.kubernetes,
                None => has_kubernetes(Path::new(&kept.path)),
            },
            earlier: earlier == Some(kept),
        });
        found.collect()
    }

    /// Whether a restore makes a member on this host by default, as its runbook decides that. If the former hosts are dead or unknown, any
    /// other one may get a member. `last`: the last known members.
    fn returns_to(&self, host: &str, cluster: &ClusterConfig, last: &[Member], dead: &[String]) -> bool {
        // Data of the v2 API returns to the hosts that the backup names, if it names any.
        let last: &[Member] = if self.v2 && !self.members.is_empty() { &[] } else { last };
        let mut hosts = restored_hosts(cluster, last, &self.members);
        hosts.retain(|host| !dead.iter().any(|dead| dead == host));
        hosts.is_empty() || hosts.contains(&host)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Way {
    /// Start what is stopped.
    Start,
    FromBackup,
    FromSurvivor,
    /// Restore all members from the database of one copy.
    FromCopy,
    /// Put data directories back that were moved aside.
    PutBack,
    /// Restore what can still be read of damaged data.
    Salvage,
}

/// One way to recover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Choice {
    pub way: Way,
    /// `start etcd-1 and etcd-2`.
    pub what: String,
    pub loses: String,
    pub command: String,
    /// Why it cannot be done as things are.
    pub refused: Option<String>,
    /// The command for an operator who knows better.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub anyway: Option<String>,
    /// Why it is not to be tried again, if it has just failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed: Option<String>,
    #[serde(skip)]
    pub loss: Loss,
    /// Whether it may be recommended.
    #[serde(skip)]
    pub sound: bool,
    /// The hosts, separated by commas, or the backup that it starts from.
    #[serde(skip)]
    pub from: Option<String>,
    /// The cluster whose old data returns, if another one may have newer data: only the operator can decide on that.
    #[serde(skip)]
    pub of_cluster: Option<Id>,
    /// Hosts to be declared dead for it.
    #[serde(skip)]
    pub dead: Vec<String>,
    /// Guards to be accepted for it.
    #[serde(skip)]
    pub accept: Vec<String>,
    /// It starts from a backup with v2 data.
    #[serde(skip)]
    pub v2: bool,
    /// The revision is raised, so that Kubernetes notices.
    #[serde(skip)]
    pub raise: bool,
}

impl Choice {
    /// A way that can be taken and loses nothing.
    pub(crate) fn new(way: Way, what: String, command: String) -> Self {
        Self {
            way,
            what,
            command,
            loses: "nothing".to_owned(),
            loss: Loss::default(),
            sound: false,
            refused: None,
            anyway: None,
            failed: None,
            from: None,
            of_cluster: None,
            dead: Vec::new(),
            accept: Vec::new(),
            v2: false,
            raise: false,
        }
    }

    fn raise_revision(&mut self) {
        self.raise = true;
        for command in std::iter::once(&mut self.command).chain(&mut self.anyway) {
            command.push_str(" --bump-revision");
        }
    }
}

/// Every way, the one that loses least first, and which one is recommended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Choices {
    pub all: Vec<Choice>,
    pub recommended: Option<usize>,
    /// An action of the operator that is better than all of them.
    pub better: Option<String>,
}

/// A recovery that was tried a short time ago, and failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tried {
    pub way: Way,
    /// The hosts of an earlier attempt: with other hosts it may succeed.
    pub hosts: BTreeSet<String>,
    /// When it was tried, in words.
    pub words: String,
}

impl Tried {
    fn matches(&self, choice: &Choice) -> bool {
        let from = choice.from.as_deref().unwrap_or_default();
        self.way == choice.way && from.split(',').all(|host| self.hosts.contains(host))
    }
}

/// Looks at all copies and members in parallel.
pub async fn find(cluster: &ClusterConfig, transport: &dyn Transport, bound: Span) -> Findings {
    let read = cluster.hosts.iter().map(async |host| {
        let copy = ask_host(&host.name, op::ReadCopy, transport, READING_BOUND);
        // If both run at the same time, the host is asked for its unit only once.
        let service = ask_host(&host.name, op::InspectService, transport, bound);
        let (copy, service) = join(copy, service).await;
        let service = service.ok().filter(|service| service.exists);
        ((host.name.clone(), copy), service.map(|service| (host.name.clone(), service)))
    });
    let members = observe_with_evidence(cluster, transport, bound, Depth::Thorough);
    let ((evidence, read), lent) = join(join(members, join_all(read)), lent(cluster, transport)).await;
    let (copies, services): (Vec<_>, Vec<_>) = read.into_iter().unzip();
    let services: Vec<_> = services.into_iter().flatten().collect();
    Findings {
        evidence,
        copies,
        can_raise: !services.is_empty() && why_not_restorable(&services, lent.as_ref(), 1).is_none(),
    }
}

/// The program for restores that this machine can send to hosts without one.
pub async fn lent(cluster: &ClusterConfig, transport: &dyn Transport) -> Option<LocalTool> {
    let seen = see(&Look::tool("etcdutl"), cluster, transport, Span::seconds(10)).await;
    seen.read::<Option<LocalTool>>().ok().cloned().flatten()
}

fn copies_of(read: &[CopyOnHost]) -> Copies<'_> {
    let mut found = Copies::default();
    for (host, copy) in read {
        match copy {
            Ok(copy) => found.read.push((host, copy)),
            Err(error) => found.blind.push((host, error)),
        }
    }
    found
}

impl Findings {
    pub fn copies(&self) -> Copies<'_> {
        copies_of(&self.copies)
    }

    /// With copies as they count for a recovery: see [`discount_blank`].
    #[must_use]
    pub fn without_blank(mut self, record: Option<&LastKnown>) -> Self {
        let highest = self.highest_revision(record);
        discount_blank(self.copies.iter_mut().filter_map(|(_, copy)| copy.as_mut().ok()), highest);
        self
    }

    /// The highest revision that any copy, any member or the record of earlier looks knows.
    pub fn highest_revision(&self, record: Option<&LastKnown>) -> u64 {
        let copies = self.copies();
        // The cluster before a restore may have had a higher revision: the newest data does not lack it.
        let newest = copies.newest_cluster(record.and_then(|record| record.cluster_id));
        let counts = |cluster: Option<Id>| newest.is_none() || cluster.is_none() || cluster == newest;
        let old = |copy: &CopySeen| {
            let old = copy.beside.iter().filter(|old| counts(old.cluster));
            old.map(|old| old.revision).max().unwrap_or_default()
        };
        let read = copies.read.iter().map(|(_, copy)| copy.revision.max(old(copy)));
        let known = record.filter(|record| counts(record.cluster_id)).and_then(|record| record.revision);
        read.chain(self.evidence.observed.highest_revision()).chain(known).max().unwrap_or_default()
    }

    /// Whether etcd on this host has answered.
    fn answers(&self, host: &str) -> bool {
        let seen = self.evidence.observed.on_host(host);
        seen.is_some_and(|seen| seen.version.is_some() || seen.raft_term.is_some())
    }

    /// The possible ways, and the loss of each.
    pub fn choices(&self, cluster: &ClusterConfig, backups: &[BackupFound], record: Option<&LastKnown>) -> Choices {
        // What came before the cluster began again counts only if an earlier look has missed it: the operator may have accepted its loss.
        let of_ours = backups.iter().filter(|backup| backup.doubt.is_none() && !backup.earlier);
        let in_backups = of_ours.map(|backup| backup.revision).max().unwrap_or_default();
        let highest = self.highest_revision(record).max(in_backups);
        let mut counted = self.copies.clone();
        discount_blank(counted.iter_mut().filter_map(|(_, copy)| copy.as_mut().ok()), highest);
        let all = copies_of(&counted);
        // After an earlier recovery there may be copies of two clusters: ours is the one that was seen last.
        let ours = record.and_then(|record| record.cluster_id);
        let clusters = all.clusters();
        let ours = ours.filter(|ours| clusters.len() > 1 && clusters.iter().any(|(id, _)| id == ours));
        let known_copies = ours.map_or_else(|| all.clone(), |ours| all.clone().of(ours));
        let start = ways::start(&all, cluster, record.and_then(|record| record.cluster_id), highest);
        let v2_lost = all.read.iter().any(|(_, copy)| copy.v2_data) || backups.iter().any(|backup| backup.v2);
        let before = record.map(LastKnown::remembered).unwrap_or_default();
        let known = self.evidence.observed.or_remembered(&before);
        let dead = ways::silent(&all);
        let backups = backups.iter().map(|backup| {
            let restored = |host: &str| backup.returns_to(host, cluster, &known.members, &dead);
            let hindrance = ways::hindrance(&all, |host| self.answers(host), restored);
            let loose = UnmanagedVoters::of(cluster, &dead, &all, &known, &backup.members);
            let mut choice = ways::from_backup(backup, (&dead, hindrance), &loose, v2_lost, highest);
            if backup.kubernetes && self.can_raise && !backup.v2 {
                choice.raise_revision();
            }
            choice
        });
        let survivor = ways::from_survivor(&known_copies, cluster, highest);
        // A quorum that is only fenced, or that runs without electing a leader (its certificates may have expired), still has all data: no
        // other way is recommended.
        let fenced = all.fence_stays().is_some();
        let runs = ways::quorum_runs(&all);
        let apart = all.newest().is_some_and(|(_, newest)| all.unreachable_peer_urls(newest).is_some());
        let last = self.copies().last_with_keys(record.and_then(|record| record.cluster_id));
        let old_data = copies::put_back(&known_copies, last, highest);
        let others = [survivor, copies::from_copy(&known_copies, cluster, highest)].into_iter().flatten();
        let mut others: Vec<Choice> = others.chain(old_data).chain(backups).collect();
        others.sort_by_key(|choice| (choice.refused.is_some(), choice.loss));
        let mut all: Vec<Choice> = std::iter::once(start).chain(others).collect();
        // A way that declares hosts dead is never recommended: they may only be booting. Nor is old data that may not be the newest.
        for choice in &mut all {
            let needed = choice.way == Way::Start || !runs || apart;
            let decided = choice.dead.is_empty() && choice.of_cluster.is_none();
            choice.sound = choice.refused.is_none() && decided && !fenced && needed;
        }
        let left = all.iter().any(|choice| choice.way != Way::Start) || fenced || runs;
        all.extend(copies::salvage(&known_copies).filter(|_| !left));
        let better = ways::switch_on(&known_copies, cluster, &known.members);
        let mut choices = Choices { better, all, recommended: None };
        choices.recommend();
        choices
    }
}

impl Choices {
    /// Marks ways that have just failed: they are not recommended again.
    pub fn leave_out(&mut self, tried: &[Tried]) {
        for choice in &mut self.all {
            let failed = tried.iter().find(|tried| tried.matches(choice));
            choice.failed = failed.map(|tried| tried.words.clone());
        }
        self.recommend();
    }

    /// The recommended way, if it loses nothing: only that is taken without a question.
    pub fn without_loss(&self) -> Option<&Choice> {
        self.recommended.map(|at| &self.all[at]).filter(|choice| choice.loses == "nothing")
    }

    /// Recommends the way that loses least, unless one that only a person can decide on, such as to give a host up, loses less.
    fn recommend(&mut self) {
        let open = |at: &usize| self.all[*at].refused.is_none() && self.all[*at].failed.is_none();
        let best = (0..self.all.len()).filter(open).min_by_key(|at| (self.all[*at].loss, !self.all[*at].sound));
        self.recommended = best.filter(|at| self.all[*at].sound);
    }
}
