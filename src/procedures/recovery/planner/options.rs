//! The methods that regain quorum, each with its loss and with what prevents it.

use super::states::{Data, MemberCondition, Process, Reach, Service, Situation};
use super::{Basis, Choice, HostFault, Impasse, Obstacle, Planner};
use crate::base::quote::quote;
use crate::op::data_dir::DataDirState;
use crate::procedures::recovery::assess::text::{dead_flags, list, peer_urls_gone, without_flags};
use crate::procedures::recovery::assess::{
    Assessment, OldData, OtherLoss, RestoreReason, StartObstacle, SurvivorRequest,
};
use crate::procedures::recovery::checks::old_copies::put_back_command;
use crate::procedures::recovery::method::Method;

type Source<'c> = (&'c str, &'c DataDirState);

impl Planner<'_> {
    /// The option that loses the least comes first. `can_start`: some of the members can form a quorum as they are.
    pub(super) fn list_options(
        self,
        assessment: &Assessment<'_>,
        situation: &Situation,
        can_start: bool,
    ) -> Vec<Choice> {
        let mut all = match situation.service {
            Service::RolledBack => self.list_lost_data(assessment, situation),
            _ => self.list_data_in_place(assessment, situation, can_start),
        };
        let has_data = all.iter().any(|choice| choice.can_complete);
        all.extend(self.assess_put_back().old_data(None, |_| true).into_iter().map(offer_put_back));
        all.extend(self.list_backups(assessment, situation, has_data));

        // A quorum that is only fenced, or that runs without electing a leader, still has all data.
        let is_fenced = assessment.data_dirs().quorum_stays_fenced();
        let runs = assessment.quorum_runs();
        let foreign = situation.names(|member| member.data == Data::Foreign);
        let startable = situation.names(MemberCondition::can_start);
        // A member that joins the serving cluster gives up its own data, which may be the correct one.
        let is_disputed = self.check_service() == Err(Impasse::Disputed);
        for choice in &mut all {
            self.apply_host_faults(choice, situation);
            let is_needed = match situation.service {
                Service::Down if choice.method == Method::Start => {
                    choice.starts.iter().all(|host| !foreign.contains(host))
                }
                Service::Down => !runs || assessment.peer_urls_are_gone(),
                Service::Up if is_disputed => false,
                Service::Up => {
                    choice.method == Method::Start && choice.starts.iter().all(|host| startable.contains(host))
                }
                Service::RolledBack => false,
            };
            // A silent host may only be booting.
            let is_decided = choice.dead.iter().all(|host| self.goal.dead.contains(host))
                && choice.without.iter().all(|host| self.goal.without.contains(host))
                && !matches!(choice.method, Method::PutBack { of_cluster: Some(_), .. })
                && !choice.loss.needs_choice();
            choice.sound = is_decided && is_needed && !is_fenced;
            let declared: Vec<String> =
                self.goal.dead.iter().filter(|host| !choice.dead.contains(host)).cloned().collect();
            choice.command.push_str(&dead_flags(&declared));
        }
        all.sort_by_key(Choice::rank);
        if matches!(all.as_slice(), [Choice { method: Method::Start, .. }]) && !is_fenced && !runs {
            all.extend(offer_salvage(assessment));
        }
        all
    }

    /// The options that use the data directories of a cluster without quorum.
    fn list_data_in_place(self, assessment: &Assessment<'_>, situation: &Situation, can_start: bool) -> Vec<Choice> {
        let data_dirs = assessment.data_dirs();
        let on_host = |name: &str| data_dirs.read.iter().copied().find(|(host, _)| *host == name);
        let usable = situation.find_survivor().and_then(|member| on_host(&member.name));
        // The only voter has nobody to remove, so a forced start would be a plain one.
        let usable = usable.filter(|(_, data_dir)| !data_dir.is_sole_voter());
        let survivor = usable.or_else(|| assessment.survivor());
        let mut all = vec![self.offer_start(assessment, situation)];

        // Data of several clusters rules out a start and a rebuild, but not a restore.
        let is_mixed = assessment.has_rival_clusters();
        let own = data_dirs
            .read
            .iter()
            .copied()
            .filter(|(_, data_dir)| (is_mixed || situation.includes(data_dir)) && data_dir.database_intact);
        let databases = [assessment.data_dir_to_restore(), own.rev().max_by_key(|(_, data_dir)| data_dir.revision)];
        let has_more =
            |(_, data_dir): &Source<'_>| usable.is_none_or(|(_, survivor)| is_ahead(assessment, data_dir, survivor));
        let restores = databases.into_iter().flatten().filter(|source| is_mixed || !can_start && has_more(source));
        let restores = restores.filter(|(_, data_dir)| assessment.restorable_revision(data_dir).is_some());
        let restore = restores.map(|source| offer_database(assessment, source)).min_by_key(Choice::rank);
        // The guard of a rebuild refuses a survivor that another intact voter is ahead of.
        let is_newest =
            usable.zip(assessment.survivor()).is_none_or(|(own, newest)| own.1.committed() >= newest.1.committed());
        let can_complete = usable.is_some() && (is_newest || restore.is_none());
        let rebuild =
            survivor.filter(|_| situation.can_force).map(|source| self.offer_survivor(assessment, situation, source));
        let rebuild = rebuild.map(|choice| Choice { can_complete, ..choice });
        // The restore has the same guards against voters that are unknown or cannot be fenced.
        let unmanaged = rebuild.as_ref().and_then(|choice| choice.refused.clone()).filter(Obstacle::is_unmanaged_voter);
        all.extend(restore.map(|choice| Choice { refused: unmanaged, ..choice }));
        all.extend(rebuild);
        add_other_histories(assessment, &mut all);
        all
    }

    /// The options that bring back data which a serving cluster has lost.
    fn list_lost_data(self, assessment: &Assessment<'_>, situation: &Situation) -> Vec<Choice> {
        let served = self.findings.served_revision();
        let survivor = situation.find_survivor().filter(|member| member.data != Data::Stale);
        let survivor =
            survivor.and_then(|member| Some((member.name.as_str(), assessment.data_dirs().on(&member.name)?)));
        let rebuild = survivor.filter(|(_, data_dir)| !data_dir.is_sole_voter()).map(|source| Choice {
            refused: Some(Obstacle::Serving),
            can_complete: true,
            ..self.offer_survivor(assessment, situation, source)
        });
        let unused = self.findings.find_unused_data_dirs(self.findings.revision_drop(self.cluster, self.record));
        let unused = unused.filter_map(|(host, _)| Some((host, assessment.data_dirs().on(host)?)));
        let newer = unused.filter(|(_, data_dir)| assessment.restorable_revision(data_dir) > Some(served));
        let restores = newer
            .map(|source| Choice { can_complete: situation.includes(source.1), ..offer_restore(assessment, source) });
        let mut all: Vec<Choice> = rebuild.into_iter().chain(restores).collect();
        let serving = situation.names(|member| member.process == Process::Serves);
        for choice in all.iter_mut().filter(|_| !serving.is_empty()) {
            choice.loss.other.push(OtherLoss::SinceRollback(serving.clone()));
        }
        all
    }

    fn offer_start(self, assessment: &Assessment<'_>, situation: &Situation) -> Choice {
        let mut start = assessment.start();
        // A start restarts a hung process.
        start.stopped.extend(start.running.iter().filter(|host| self.findings.hangs(host)).cloned());
        let label = match (&start.outcome, start.stopped.as_slice()) {
            (Err(_), _) | (_, []) => "Start the stopped members".to_owned(),
            (Ok(_), hosts) => format!("Start {}", list(hosts)),
        };
        let restored = assessment.data_dirs().hosts(|_, data_dir| data_dir.is_restored_by_hand());
        let restored =
            (!restored.is_empty()).then(|| format!("The data on {} was restored from a snapshot.", list(&restored)));
        let fenced = (!start.unfenced.is_empty())
            .then(|| format!("An unfinished recovery fenced {}. A start lifts the fence.", list(&start.unfenced)));
        let forked = situation.names(|member| member.data == Data::Forked);
        let rejected = situation.names(|member| member.data == Data::Damaged && start.stopped.contains(&member.name));
        let refused = match start.outcome {
            Ok(_) if !forked.is_empty() => Some(Obstacle::Start(StartObstacle::StaleMajority(forked))),
            Ok(quorum) => start.stopped.is_empty().then_some(Obstacle::NothingStopped(quorum.hosts)),
            Err(obstacle) => Some(Obstacle::Start(obstacle)),
        };
        Choice {
            loss: start.loss,
            refused,
            failed: (!rejected.is_empty()).then(|| format!("etcd has rejected the data on {}.", list(&rejected))),
            starts: start.stopped,
            ..Choice::new(Method::Start, label, "etcdops recover --start".to_owned()).with_detail(fenced.or(restored))
        }
    }

    fn offer_survivor(
        self,
        assessment: &Assessment<'_>,
        situation: &Situation,
        (host, data_dir): Source<'_>,
    ) -> Choice {
        let dead = list_absent_hosts(assessment, data_dir);
        let mut discarded: Vec<String> = situation.list_blocking_faults().map(|fault| fault.host.clone()).collect();
        if self.assess_hosts(|host| !dead.iter().chain(&self.goal.dead).any(|gone| gone == host)).is_rolled_back() {
            discarded = self.cluster.hosts.iter().map(|other| other.name.clone()).collect();
        }
        discarded.retain(|other| other != host);
        let request = SurvivorRequest {
            host,
            named: assessment.is_cluster_chosen_by_record(),
            // A host that responds cannot be declared dead.
            dead: &[assessment.data_dirs().silent_hosts(), self.goal.dead.clone()].concat(),
            discarded: &discarded,
            ..SurvivorRequest::default()
        };
        let obstacle = assessment.survivor_obstacle(request);
        let command = format!("etcdops recover --force-new-cluster {}{}", quote(host), dead_flags(&dead));
        let label = format!("Rebuild from {host} (force-new-cluster)");
        Choice {
            loss: assessment.survivor_loss(data_dir),
            refused: obstacle.map(|obstacle| Obstacle::Survivor { host: host.to_owned(), obstacle }),
            starts: vec![host.to_owned()],
            dead,
            ..Choice::new(Method::Survivor(Some(host.to_owned())), label, command)
        }
    }

    /// Refuses an option that needs a host on which etcd cannot run, and leaves such hosts out of the other options.
    fn apply_host_faults(self, choice: &mut Choice, situation: &Situation) {
        let needed = situation.faults.iter().filter(|fault| choice.starts.contains(&fault.host));
        let mut blocking = needed.clone().find(|fault| fault.is_certain());
        choice.failed = needed
            .clone()
            .find(|fault| fault.basis == Basis::FailedRun)
            .map(HostFault::describe)
            .or(choice.failed.take());
        if !matches!(choice.method, Method::Start | Method::PutBack { .. }) {
            let others = situation.list_blocking_faults().filter(|fault| !choice.starts.contains(&fault.host));
            choice.without = others.map(|fault| fault.host.clone()).collect();
            choice.command.push_str(&without_flags(&choice.without));
            let left = situation.names(|member| member.votes() && member.reach == Reach::Reachable);
            if left.iter().all(|host| choice.without.contains(host)) {
                blocking = blocking.or_else(|| situation.list_blocking_faults().next());
            }
        }
        let empty = self.findings.empty_clusters.first().cloned().map(Obstacle::EmptyCluster);
        choice.refused = choice.refused.take().or(blocking.cloned().map(Obstacle::HostFault)).or(empty);
    }
}

/// Whether a restore from `data_dir` keeps writes that a rebuild from `survivor` loses.
fn is_ahead(assessment: &Assessment<'_>, data_dir: &DataDirState, survivor: &DataDirState) -> bool {
    let has_later_writes =
        data_dir.is_intact_voter() || assessment.restorable_revision(data_dir) > survivor.store_revision();
    let replays_more = data_dir.wal_span.is_some()
        && assessment.restorable_revision(data_dir) > assessment.restorable_revision(survivor);
    replays_more
        || data_dir.revision > survivor.revision_after_replay()
        || data_dir.committed() > survivor.committed() && has_later_writes
}

/// The silent hosts of this data directory's voters.
fn list_absent_hosts(assessment: &Assessment<'_>, data_dir: &DataDirState) -> Vec<String> {
    let unread = assessment.data_dirs().unread();
    let responds = |host: &String| unread.iter().any(|unread| unread.host == *host && !unread.is_silent());
    let absent = assessment.absent_voters(data_dir).into_iter().filter_map(|voter| voter.host);

    let mut hosts: Vec<String> = absent.filter(|host| !responds(host)).collect();
    hosts.sort();
    hosts
}

/// A restore that is better than any rebuild, with the reason.
fn offer_database(assessment: &Assessment<'_>, (host, data_dir): Source<'_>) -> Choice {
    let reason = match assessment.reason_to_restore(data_dir) {
        Some(RestoreReason::PeerUrlsGone(urls)) => {
            Some(format!("A restore is needed because {}.", peer_urls_gone(&urls).saw))
        }
        _ => (!data_dir.is_intact())
            .then(|| format!("etcd cannot start from the data on {host}, but etcdops can read it.")),
    };
    Choice { can_complete: true, ..offer_restore(assessment, (host, data_dir)).with_detail(reason) }
}

fn offer_restore(assessment: &Assessment<'_>, (host, data_dir): Source<'_>) -> Choice {
    let dead = list_absent_hosts(assessment, data_dir);
    let command = format!("etcdops recover --from-copy {}{}", quote(host), dead_flags(&dead));
    let label = format!("Restore from the {} on {host}", if data_dir.database_intact { "database" } else { "WAL" });
    Choice {
        loss: assessment.restore_loss(data_dir),
        dead,
        ..Choice::new(Method::DataDir(Some(host.to_owned())), label, command)
    }
}

/// Makes sure that each history can be chosen, if there are several.
fn add_other_histories(assessment: &Assessment<'_>, choices: &mut Vec<Choice>) {
    let Some((newest, kept)) = assessment.data_dir_to_restore() else { return };
    let rivals = assessment.rivals(kept);
    let hosts = rivals.iter().filter_map(|rival| rival.hosts.first()).map(String::as_str);
    for host in hosts.chain((!rivals.is_empty()).then_some(newest)) {
        let is_offered = choices.iter().any(|choice| choice.refused.is_none() && choice.method.source() == Some(host));
        let data_dir = assessment.data_dirs().on(host).filter(|data_dir| data_dir.database_intact && !is_offered);
        choices.extend(data_dir.map(|data_dir| offer_restore(assessment, (host, data_dir))));
    }
}

/// The readable parts of damaged data. This is never recommended.
fn offer_salvage(assessment: &Assessment<'_>) -> Option<Choice> {
    let hosts = assessment.data_dirs().hosts(|_, data_dir| data_dir.has_data && !data_dir.running);
    let method = Method::Salvage(hosts.iter().map(|host| (*host).to_owned()).collect());
    (!hosts.is_empty() && assessment.host_with_intact_data().is_none()).then(|| Choice {
        loss: assessment.salvage_loss(),
        what: format!("Salvage the corrupt data on {}", list(&hosts)),
        ..Choice::new(method, "Salvage the corrupt data".to_owned(), "etcdops recover --salvage".to_owned())
    })
}

fn offer_put_back(found: OldData<'_>) -> Choice {
    let named = found.rival.map(|_| found.cluster);
    let command = put_back_command(named, &found.hosts());
    let hosts: Vec<String> = found.hosts().into_iter().map(str::to_owned).collect();
    let what = match named.and(found.directories.first()) {
        Some((_, old)) => format!("the old data of {}", old.describe_origin()),
        None => "the old data".to_owned(),
    };
    let places = found.directories.iter().map(|(host, old)| {
        let log = if old.uses_current_wal { " (matches the WAL)" } else { "" };
        format!("{} on {host}{log}", old.path)
    });
    let what = format!("Found {what}: {}.", places.collect::<Vec<_>>().join(", "));
    let label = named.map_or_else(|| "Put the old data back".to_owned(), |id| format!("Put cluster {id} back"));
    Choice {
        loss: found.loss,
        ..Choice::new(Method::PutBack { hosts, of_cluster: named }, label, command).with_detail(Some(what))
    }
}
