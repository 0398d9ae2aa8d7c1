//! Keeps a full recovery within one history, and has it save the writes of histories that have ended.

use super::{Impasse, Quorum, Sequence};
use crate::base::quote::quote;
use crate::cluster::observed::{Observed, Standing};
use crate::op::copy::{CopySeen, Relation};
use crate::procedures::recovery::assess::text::dead_flags;
use crate::procedures::recovery::assess::{Assessment, Rival, choose_history};
use crate::procedures::recovery::menu::BackupFound;

impl Sequence {
    /// Compares the data on every host with the data that the sequence keeps.
    pub fn within_one_history(
        mut self,
        assessment: &Assessment<'_>,
        (observed, backups): (&Observed, &[BackupFound]),
        dead: &[String],
    ) -> Result<Self, Impasse> {
        let copies = assessment.copies();
        let serves = |host: &str| {
            observed.quorum_proved && observed.on_host(host).is_some_and(|row| row.standing == Standing::Healthy)
        };
        let is_kept = self.quorum == Quorum::Kept;
        let (source, backup) = match &self.quorum {
            Quorum::Kept => (copies.most_advanced(|host, copy| serves(host) && copy.revision > 0), None),
            Quorum::Start { newest: host } | Quorum::Survivor(host) | Quorum::Database(host) => {
                (copies.on(host).map(|copy| (host.as_str(), copy)), None)
            }
            Quorum::Backup(name) => (None, backups.iter().find(|backup| backup.name == *name)),
        };
        let Some(kept) = source.map(|(_, copy)| copy).or(backup.map(|backup| &backup.data)) else { return Ok(self) };

        // A serving cluster is not replaced, so only writes that it certainly lacks are a reason to ask.
        let counts =
            |host: &str, copy: &CopySeen| !is_kept || !serves(host) && copy.relation_to(kept) == Relation::Diverged;
        let rivals = assessment.rivals_among(kept, counts);
        if !rivals.is_empty() {
            let all: Vec<Rival> = source.map(|(host, copy)| Rival::on(host, copy)).into_iter().chain(rivals).collect();
            let option = |rival: &Rival| {
                if !rival.hosts.iter().any(|host| serves(host)) {
                    return rival.option(dead);
                }
                let others = all.iter().filter(|other| *other != rival).flat_map(|other| &other.hosts);
                (format!("the serving cluster (revision {})", rival.revision), keep_serving(observed, others))
            };
            let restore = backup.map(|BackupFound { name, data, .. }| {
                let command = format!("etcdops recover --from-backup {}{}", quote(name), dead_flags(dead));
                (format!("the backup (revision {})", data.revision), command)
            });
            return Err(Impasse::Histories(choose_history(all.iter().map(option).chain(restore))));
        }

        let is_replaced = |host: &str| self.voters.iter().chain(&self.remove).any(|name| name == host);
        let superseded = assessment.superseded().filter(|(host, copy)| !copy.fenced || is_replaced(host));
        let removed = copies.read.iter().copied().filter(|(host, copy)| kept.has_removed(copy) && is_replaced(host));
        let own = superseded.chain(removed).filter(|(_, copy)| copy.unit && copy.may_have_own_writes(kept));
        self.save = own.map(|(host, _)| host.to_owned()).collect();
        Ok(self)
    }
}

/// The commands that confirm the serving history, and save and fence the others.
fn keep_serving<'h>(observed: &Observed, others: impl Iterator<Item = &'h String>) -> String {
    if observed.is_forked() {
        return "etcdops health".to_owned();
    }
    let removals = others.map(|host| format!("; etcdops remove-member {}", quote(host)));
    format!("etcdops health --accept-state{}", removals.collect::<String>())
}
