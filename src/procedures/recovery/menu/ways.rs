//! The options that start etcd from an intact copy, and the advice to switch hosts on.

use super::{Choice, Obstacle, Way};
use crate::base::quote::quote;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Member;
use crate::cluster::model;
use crate::procedures::recovery::assess::text::{dead_flags, list};
use crate::procedures::recovery::assess::{Assessment, Copies, SurvivorRequest, Unread};

/// Starting what is stopped: always offered first, because it loses nothing.
pub(super) fn start(assessment: &Assessment<'_>, hangs: impl Fn(&str) -> bool) -> Choice {
    let mut start = assessment.start();
    // A start restarts a hung process.
    start.stopped.extend(start.running.iter().filter(|host| hangs(host)).cloned());
    let label = match (&start.outcome, start.stopped.as_slice()) {
        (Err(_), _) | (_, []) => "Start the stopped members".to_owned(),
        (Ok(_), hosts) => format!("Start {}", list(hosts)),
    };
    let restored = assessment.copies().hosts(|_, copy| copy.is_restored_by_hand());
    let restored =
        (!restored.is_empty()).then(|| format!("The data on {} was restored from a snapshot.", list(&restored)));
    let fenced = (!start.unfenced.is_empty())
        .then(|| format!("An unfinished recovery fenced {}. A start lifts the fence.", list(&start.unfenced)));
    let refused = match start.outcome {
        Ok(quorum) => start.stopped.is_empty().then_some(Obstacle::NothingStopped(quorum.hosts)),
        Err(obstacle) => Some(Obstacle::Start(obstacle)),
    };
    Choice {
        loss: start.loss,
        refused,
        from: Some(start.stopped.join(",")),
        ..Choice::new(Way::Start, label, "etcdops recover --start".to_owned()).with_detail(fenced.or(restored))
    }
}

/// Hosts that do not answer at all: a recovery has to do without them.
pub(super) fn silent(copies: &Copies<'_>) -> Vec<String> {
    copies.unread().into_iter().filter(Unread::is_silent).map(|unread| unread.host).collect()
}

/// Forcing a new cluster from the newest copy, without the hosts that do not answer.
pub(super) fn from_survivor(assessment: &Assessment<'_>) -> Option<Choice> {
    let (host, chosen) = assessment.survivor()?;
    let dead: Vec<String> = assessment.absent_voters(chosen).into_iter().filter_map(|voter| voter.host).collect();
    // A host that answers cannot be declared dead.
    let silent = silent(&assessment.copies());
    let request = SurvivorRequest {
        host,
        named: assessment.last_look_chooses_cluster(),
        dead: &silent,
        ..SurvivorRequest::default()
    };
    let obstacle = assessment.survivor_obstacle(request);
    let command = format!("etcdops recover --from-survivor {}{}", quote(host), dead_flags(&dead));
    Some(Choice {
        loss: assessment.survivor_loss(chosen),
        refused: obstacle.map(|obstacle| Obstacle::Survivor { host: host.to_owned(), obstacle }),
        from: Some(host.to_owned()),
        dead,
        ..Choice::new(Way::FromSurvivor, format!("Rebuild from {host} (force-new-cluster)"), command)
    })
}

/// Proposes to switch hosts on, which is better than any way that declares them dead: which hosts, and how many are enough. `members`: the last
/// known ones.
pub(super) fn switch_on(assessment: &Assessment<'_>, cluster: &ClusterConfig, members: &[Member]) -> Option<String> {
    let copies = assessment.copies();
    let silent = silent(&copies);
    let is_silent = |host: &&str| silent.iter().any(|silent| silent == host);
    let Some((_, chosen)) = assessment.survivor() else {
        let homes = members.iter().filter_map(|member| cluster.host_of_member(member));
        let hosts: Vec<&str> = homes.map(|host| host.name.as_str()).filter(is_silent).collect();
        return (!hosts.is_empty() && !copies.read.is_empty()).then(|| {
            let names = list(&hosts);
            format!("Start {names} if you can. No other host has intact data.")
        });
    };
    if copies.quorum(chosen).is_some() {
        // An abandoned recovery has fenced it, and the fences are lifted once every copy can be read.
        let is_enough = copies.quorum_stays_fenced() && silent.len() == copies.blind.len();
        let advice = format!("Start {} if you can, so that the data of all members can be compared.", list(&silent));
        return is_enough.then_some(advice);
    }
    let absent = assessment.absent_voters(chosen);
    let hosts: Vec<&str> = absent.iter().filter_map(|voter| voter.host.as_deref()).filter(is_silent).collect();
    let here = copies.voters_of(chosen).len();
    let more = model::needed(chosen.voters.len()).saturating_sub(here);
    if more == 0 || hosts.len() < more {
        return None;
    }
    let names = list(&hosts);
    let advice = match (hosts.len(), more) {
        (all, _) if all == more => format!("Start {names} if you can. That restores quorum"),
        (2, 1) => format!("Start {} if you can. Either one restores quorum", hosts.join(" or ")),
        _ => format!("Start {more} of {names} if you can. That restores quorum"),
    };
    Some(match copies.hosts_without_data(chosen, cluster).as_slice() {
        [] => format!("{advice} without data loss."),
        bare => format!("{advice}, and loses only the writes that no host but {} had.", list(bare)),
    })
}
