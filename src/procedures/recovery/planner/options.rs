//! The methods that regain quorum, each with its loss and with what prevents it.

use super::states::{Data, MemberCondition, Process, Reach, Service, Situation};
use super::{Basis, Choice, Impasse, Obstacle, Planner, Sequence};
use crate::base::hint::etcdops;
use crate::base::humanize::format_count;
use crate::base::sort::StableSort;
use crate::op::data_dir::DataDirState;
use crate::procedures::recovery::assess::text::{dead_args, list, peer_urls_gone, without_args};
use crate::procedures::recovery::assess::{
    Assessment, OldData, OtherLoss, RestoreReason, StartObstacle, SurvivorRequest,
};
use crate::procedures::recovery::checks::old_copies::put_back_command;
use crate::procedures::recovery::method::Method;

/// A host, and the data directory on it that a recovery starts from.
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
        all.extend(self.list_old_data());
        all.extend(self.list_backups(assessment, situation, has_data));

        // A quorum that is only fenced still has all data.
        let is_only_fenced = assessment.data_dirs().quorum_stays_fenced();
        for choice in &mut all {
            self.apply_host_faults(choice, situation);
            choice.sound =
                !is_only_fenced && self.is_needed(choice, assessment, situation) && !self.needs_decision(choice);

            let declared: Vec<String> =
                self.goal.dead.iter().filter(|host| !choice.dead.contains(host)).cloned().collect();
            choice.add_args(dead_args(&declared));
        }
        all.stable_sort_by_key(Choice::rank);

        let has_only_start = matches!(all.as_slice(), [Choice { method: Method::Start, .. }]);
        if has_only_start && !is_only_fenced && !assessment.quorum_runs() {
            all.extend(offer_salvage(assessment));
        }
        all
    }

    fn list_old_data(self) -> Vec<Choice> {
        let assessment = self.assess_put_back();
        let mut found = assessment.old_data(None, |_| true);
        found.retain(|old| !old.revives_removed_member(&assessment.data_dirs()));
        found.into_iter().map(offer_put_back).collect()
    }

    /// Whether the state of the cluster calls for this option.
    fn is_needed(self, choice: &Choice, assessment: &Assessment<'_>, situation: &Situation) -> bool {
        let is_start = choice.method == Method::Start;
        match situation.service {
            Service::Down if is_start => {
                let foreign = situation.names(|member| member.data == Data::Foreign);
                choice.starts.iter().all(|host| !foreign.contains(host))
            }
            // A quorum that runs without electing a leader still has all data.
            Service::Down => !assessment.quorum_runs() || assessment.peer_urls_are_gone(),
            // A member that joins the serving cluster gives up its own data, which may be the correct one.
            Service::Up if self.check_service() == Err(Impasse::Disputed) => false,
            Service::Up => {
                let startable = situation.names(MemberCondition::can_start);
                is_start && choice.starts.iter().all(|host| startable.contains(host))
            }
            Service::RolledBack => false,
        }
    }

    /// Whether this option gives up something that only the operator may give up.
    fn needs_decision(self, choice: &Choice) -> bool {
        // A silent host may only be booting.
        let declares_host_dead = choice.dead.iter().any(|host| !self.goal.dead.contains(host));
        let abandons_host = choice.without.iter().any(|host| !self.goal.without.contains(host));
        let picks_cluster = matches!(choice.method, Method::PutBack { of_cluster: Some(_), .. });
        let is_passed_over = self.find_backup(&choice.method).is_some_and(|backup| backup.passed_over.is_some());
        declares_host_dead || abandons_host || picks_cluster || is_passed_over || choice.loss.needs_choice()
    }

    /// The options that use the data directories of a cluster without quorum.
    fn list_data_in_place(self, assessment: &Assessment<'_>, situation: &Situation, can_start: bool) -> Vec<Choice> {
        let newest = assessment.survivor();
        let usable = situation.find_survivor().and_then(|member| find_rebuild_source(assessment, member));
        let mut restore = offer_best_restore(assessment, situation, usable, can_start);

        let mut rebuild = None;
        if situation.can_force
            && let Some(source) = usable.or(newest)
        {
            // The guard of a rebuild refuses a survivor that another intact voter is ahead of.
            let (_, survivor) = source;
            let is_newest = newest.is_none_or(|(_, newest)| survivor.committed() >= newest.committed());
            let can_complete = usable.is_some() && (is_newest || restore.is_none());
            rebuild = Some(Choice { can_complete, ..self.offer_survivor(assessment, situation, source) });
        }

        // The restore has the same guards against voters that are unknown or cannot be fenced.
        if let (Some(restore), Some(rebuild)) = (&mut restore, &rebuild) {
            restore.refused = rebuild.refused.clone().filter(Obstacle::is_unmanaged_voter);
        }

        let mut all = vec![self.offer_start(assessment, situation)];
        all.extend(restore);
        all.extend(rebuild);
        add_other_histories(assessment, &mut all);
        all
    }

    /// The options that bring back data which a serving cluster has lost.
    fn list_lost_data(self, assessment: &Assessment<'_>, situation: &Situation) -> Vec<Choice> {
        let mut all = Vec::new();

        if let Some(member) = situation.find_survivor()
            && member.data != Data::Stale
            && let Some(source) = find_rebuild_source(assessment, member)
        {
            let rebuild = self.offer_survivor(assessment, situation, source);
            all.push(Choice { refused: Some(Obstacle::Serving), can_complete: true, ..rebuild });
        }

        let served_revision = self.findings.served_revision();
        let revision_drop = self.findings.revision_drop(self.cluster, self.record);
        for (host, _) in self.findings.find_unused_data_dirs(revision_drop) {
            if let Some(data_dir) = assessment.data_dirs().on(host)
                && assessment.restorable_revision(data_dir) > Some(served_revision)
            {
                let restore = offer_restore(assessment, (host, data_dir));
                all.push(Choice { can_complete: situation.includes(data_dir), ..restore });
            }
        }

        let serving = situation.names(|member| member.process == Process::Serves);
        if !serving.is_empty() {
            for choice in &mut all {
                choice.loss.other.push(OtherLoss::SinceRollback(serving.clone()));
            }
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
        let detail = describe_start(assessment, &start.unfenced);

        let rejected = situation.names(|member| member.data == Data::Damaged && start.stopped.contains(&member.name));
        let failed = (!rejected.is_empty()).then(|| format!("etcd has rejected the data on {}.", list(&rejected)));

        let forked = situation.names(|member| member.data == Data::Forked);
        let refused = match start.outcome {
            Err(obstacle) => Some(Obstacle::Start(obstacle)),
            Ok(_) if !forked.is_empty() => Some(Obstacle::Start(StartObstacle::StaleMajority(forked))),
            Ok(quorum) if start.stopped.is_empty() => Some(Obstacle::NothingStopped(quorum.hosts)),
            Ok(_) => None,
        };

        let choice = Choice::new(Method::Start, label, etcdops("recover").arg("--start")).with_detail(detail);
        Choice { loss: start.loss, refused, failed, starts: start.stopped, ..choice }
    }

    fn offer_survivor(
        self,
        assessment: &Assessment<'_>,
        situation: &Situation,
        (host, data_dir): Source<'_>,
    ) -> Choice {
        let dead = list_absent_hosts(assessment, data_dir);
        let mut discarded = self.list_discarded_hosts(situation, &dead);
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

        let command = etcdops("recover").args(["--force-new-cluster", host]).args(dead_args(&dead));
        let label = format!("Rebuild from {host} (force-new-cluster)");
        Choice {
            loss: assessment.survivor_loss(data_dir),
            refused: obstacle.map(|obstacle| Obstacle::Survivor { host: host.to_owned(), obstacle }),
            starts: vec![host.to_owned()],
            dead,
            ..Choice::new(Method::Survivor(Some(host.to_owned())), label, command)
        }
    }

    /// The hosts whose data is no reason against a rebuild: the faulty ones, or all if their quorum was rolled back.
    /// `dead`: the hosts that the rebuild declares dead.
    fn list_discarded_hosts(self, situation: &Situation, dead: &[String]) -> Vec<String> {
        let remaining = self.assess_hosts(|host| !dead.contains(host) && !self.goal.dead.contains(host));
        if remaining.is_rolled_back() {
            return self.cluster.hosts.iter().map(|host| host.name.clone()).collect();
        }
        situation.list_blocking_faults().map(|fault| fault.host.clone()).collect()
    }

    /// Refuses an option that needs a host on which etcd cannot run, and leaves such hosts out of the other options.
    fn apply_host_faults(self, choice: &mut Choice, situation: &Situation) {
        let on_needed_hosts = situation.list_faults_on(&choice.starts);
        if let Some(fault) = on_needed_hosts.iter().find(|fault| fault.basis == Basis::FailedRun) {
            choice.failed = Some(fault.describe());
        }
        let mut blocking = on_needed_hosts.iter().find(|fault| fault.is_certain());

        let can_leave_out_hosts = !matches!(choice.method, Method::Start | Method::PutBack { .. });
        if can_leave_out_hosts {
            let others = situation.list_blocking_faults().filter(|fault| !choice.starts.contains(&fault.host));
            choice.without = others.map(|fault| fault.host.clone()).collect();
            choice.command = choice.command.clone().args(without_args(&choice.without));

            let voters = situation.names(|member| member.votes() && member.reach == Reach::Reachable);
            let leaves_no_voter = voters.iter().all(|host| choice.without.contains(host));
            if leaves_no_voter && blocking.is_none() {
                blocking = situation.list_blocking_faults().next();
            }
        }

        if choice.refused.is_some() {
            return;
        }
        if let Some(fault) = blocking {
            choice.refused = Some(Obstacle::HostFault(fault.clone()));
        } else if let Some(host) = self.findings.empty_clusters.first() {
            choice.refused = Some(Obstacle::EmptyCluster(host.clone()));
        }
    }
}

/// A full recovery may begin with the rebuild from a survivor. Both have a row in the menu only if their results differ.
pub(super) fn distinguish_from_full(options: &mut [Choice], full: &Sequence) {
    let Some(method @ Method::Survivor(_)) = &full.method else { return };
    let Some(rebuild) = options.iter_mut().find(|choice| choice.method == *method) else { return };

    if full.spares.is_empty() {
        rebuild.repeats_full = full.voters.len() > 1;
    } else {
        let members = format_count((full.voters.len() - full.spares.len()) as u64, "member", "members");
        rebuild.menu_label = Some(format!("Rebuild without spare hosts ({members})"));
    }
}

/// The data of this member, if a new cluster can be forced from it.
fn find_rebuild_source<'c>(assessment: &'c Assessment<'_>, member: &'c MemberCondition) -> Option<Source<'c>> {
    let data_dir = assessment.data_dirs().on(&member.name)?;

    // The only voter has nobody to remove, so a forced start would be a plain one.
    if data_dir.is_sole_voter() {
        return None;
    }
    Some((member.name.as_str(), data_dir))
}

/// What the operator should know about the data before a start. `unfenced`: the hosts whose fence it lifts.
fn describe_start(assessment: &Assessment<'_>, unfenced: &[String]) -> Option<String> {
    if !unfenced.is_empty() {
        return Some(format!("An unfinished recovery fenced {}. A start lifts the fence.", list(unfenced)));
    }

    let restored = assessment.data_dirs().hosts(|_, data_dir| data_dir.is_restored_by_hand());
    (!restored.is_empty()).then(|| format!("The data on {} was restored from a snapshot.", list(&restored)))
}

/// The restore from a data directory that loses the least, if neither a start nor a rebuild from `survivor` keeps as
/// much.
fn offer_best_restore(
    assessment: &Assessment<'_>,
    situation: &Situation,
    survivor: Option<Source<'_>>,
    can_start: bool,
) -> Option<Choice> {
    // Data of several clusters rules out a start and a rebuild, but not a restore.
    let has_rival_clusters = assessment.has_rival_clusters();
    if can_start && !has_rival_clusters {
        return None;
    }

    let mut databases = assessment.data_dirs().read;
    databases.retain(|(_, data_dir)| data_dir.database_intact && (has_rival_clusters || situation.includes(data_dir)));
    let highest_revision = databases.into_iter().rev().max_by_key(|(_, data_dir)| data_dir.revision);

    let mut restores = Vec::new();
    for (host, data_dir) in [assessment.data_dir_to_restore(), highest_revision].into_iter().flatten() {
        let beats_rebuild = survivor.is_none_or(|(_, survivor)| is_ahead(assessment, data_dir, survivor));
        if (has_rival_clusters || beats_rebuild) && assessment.restorable_revision(data_dir).is_some() {
            restores.push(offer_database(assessment, (host, data_dir)));
        }
    }
    restores.into_iter().min_by_key(Choice::rank)
}

/// Whether a restore from `data_dir` keeps writes that a rebuild from `survivor` loses.
fn is_ahead(assessment: &Assessment<'_>, data_dir: &DataDirState, survivor: &DataDirState) -> bool {
    if assessment.replays_more_than(data_dir, survivor) || data_dir.revision > survivor.revision_after_replay() {
        return true;
    }

    let has_later_entries = data_dir.committed() > survivor.committed();
    let has_later_writes =
        data_dir.is_intact_voter() || assessment.restorable_revision(data_dir) > survivor.store_revision();
    has_later_entries && has_later_writes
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
        _ if !data_dir.is_intact() => {
            Some(format!("etcd cannot start from the data on {host}, but etcdops can read it."))
        }
        _ => None,
    };
    Choice { can_complete: true, ..offer_restore(assessment, (host, data_dir)).with_detail(reason) }
}

fn offer_restore(assessment: &Assessment<'_>, (host, data_dir): Source<'_>) -> Choice {
    let dead = list_absent_hosts(assessment, data_dir);
    let command = etcdops("recover").args(["--from-copy", host]).args(dead_args(&dead));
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
    if rivals.is_empty() {
        return;
    }

    let rival_hosts = rivals.iter().filter_map(|rival| rival.hosts.first()).map(String::as_str);
    for host in rival_hosts.chain([newest]) {
        let is_offered = choices.iter().any(|choice| choice.refused.is_none() && choice.method.source() == Some(host));
        if !is_offered
            && let Some(data_dir) = assessment.data_dirs().on(host)
            && data_dir.database_intact
        {
            choices.push(offer_restore(assessment, (host, data_dir)));
        }
    }
}

/// The readable parts of damaged data. This is never recommended.
fn offer_salvage(assessment: &Assessment<'_>) -> Option<Choice> {
    let hosts = assessment.data_dirs().hosts(|_, data_dir| data_dir.has_data && !data_dir.running);
    if hosts.is_empty() || assessment.host_with_intact_data().is_some() {
        return None;
    }

    let method = Method::Salvage(hosts.iter().map(|host| (*host).to_owned()).collect());
    Some(Choice {
        loss: assessment.salvage_loss(),
        what: format!("Salvage the corrupt data on {}", list(&hosts)),
        ..Choice::new(method, "Salvage the corrupt data".to_owned(), etcdops("recover").arg("--salvage"))
    })
}

fn offer_put_back(found: OldData<'_>) -> Choice {
    // The operator must name the cluster if another one may have newer data.
    let of_cluster = found.rival.map(|_| found.cluster);
    let command = put_back_command(of_cluster, &found.hosts());
    let label = match of_cluster {
        Some(id) => format!("Put cluster {id} back"),
        None => "Put the old data back".to_owned(),
    };

    let what = match found.directories.first() {
        Some((_, old)) if of_cluster.is_some() => format!("the old data of {}", old.describe_origin()),
        _ => "the old data".to_owned(),
    };
    let mut places = Vec::new();
    for (host, old) in &found.directories {
        let log = if old.uses_current_wal { " (matches the WAL)" } else { "" };
        places.push(format!("{} on {host}{log}", old.path));
    }
    let detail = format!("Found {what}: {}.", places.join(", "));

    let hosts = found.hosts().into_iter().map(str::to_owned).collect();
    let choice = Choice::new(Method::PutBack { hosts, of_cluster }, label, command).with_detail(Some(detail));
    Choice { loss: found.loss, ..choice }
}
