//! Finds the database onto which a WAL is replayed, and passes both to etcd.

use std::cmp::Reverse;
use std::io;
use std::path::Path;

use super::apply_wal::EtcdSearch;
use super::{BackupStore, backup_list, refused};
use crate::base::hint::etcdops;
use crate::base::sort::StableSort;
use crate::cluster::member::Id;
use crate::etcd_files::salvage::{DamagedReplica, Salvaged, SalvagedBackup, find_replay_index, wal_continues_database};
use crate::etcd_files::wal::Entries;
use crate::op::{CallError, ProgressSink};

impl BackupStore {
    /// `paired` is the result of [`Self::pair_wal_with_database`].
    pub(super) async fn replay_with_etcd(
        &self,
        paired: &[DamagedReplica],
        search: EtcdSearch<'_>,
        dir: &Path,
        watch: &dyn ProgressSink,
    ) -> io::Result<SalvagedBackup> {
        let wal = tokio::task::block_in_place(|| Entries::read(paired.iter().flat_map(|data| &data.log).collect()));
        if !wal.complete {
            return Err(io::Error::other("the end of the WAL is corrupt"));
        }

        let base = paired.iter().find_map(|data| data.database.as_ref());
        let file = self.apply_wal(&wal, base, search, dir, watch).await?;
        let salvaged = Salvaged { from: paired.iter().map(|data| data.name.clone()).collect(), ..Salvaged::default() };
        Ok(SalvagedBackup { file, salvaged, identity: wal.identity })
    }

    /// Selects the WAL of the first data directory and a database that it continues: the newest on these hosts, or else
    /// the newest backup. If there is none, only the first host's own database is left.
    pub(super) async fn pair_wal_with_database(
        &self,
        mut data_dirs: Vec<DamagedReplica>,
    ) -> Result<Vec<DamagedReplica>, CallError> {
        let Some(first) = data_dirs.first_mut() else { return Ok(data_dirs) };
        let source = DamagedReplica { name: first.name.clone(), database: None, log: std::mem::take(&mut first.log) };
        let wal = Entries::read(source.log.iter().collect());
        let is_continued = |data_dir: &DamagedReplica| {
            tokio::task::block_in_place(|| {
                data_dir.database.as_ref().is_some_and(|database| wal_continues_database(&wal, database))
            })
        };

        let intact = data_dirs
            .into_iter()
            .filter_map(|data_dir| Some((find_replay_index(data_dir.database.as_ref()?)?, data_dir)));
        let mut intact: Vec<(u64, DamagedReplica)> = tokio::task::block_in_place(|| intact.collect());
        intact.stable_sort_by_key(|(index, _)| Reverse(*index));
        let mut base = intact.iter().position(|(_, data_dir)| is_continued(data_dir)).map(|at| intact.remove(at).1);

        // If the WAL continues no database on these hosts, try the backups.
        let mut unreadable = None;
        let cluster = wal.identity.map(|(_, id)| Id(id));
        let reach = wal.find_first_contiguous_index().unwrap_or(u64::MAX).saturating_sub(1)..=wal.last.1;
        for kept in backup_list::list(&self.dir)?.backups {
            let manifest = &kept.manifest;
            let may_fit = manifest.source.cluster_id == cluster
                && manifest.replay_index().is_some_and(|index| reach.contains(&index));
            if base.is_some() || !may_fit {
                continue;
            }
            let is_good =
                matches!(self.find_checked(&manifest.name).await, Ok(Some(checked)) if checked.manifest.is_good());
            if !is_good {
                continue;
            }
            match tokio::task::block_in_place(|| self.open_damaged(&kept)) {
                Ok(backup) => base = Some(backup).filter(is_continued),
                Err(error) => unreadable = Some(error),
            }
        }

        match base {
            Some(base) if base.name == source.name => Ok(vec![DamagedReplica { database: base.database, ..source }]),
            Some(base) => Ok(vec![source, DamagedReplica { log: Vec::new(), ..base }]),
            None if wal.has_full_history() => Ok(vec![source]),
            None => {
                let host = &source.name;
                let own = intact.into_iter().find(|(index, data_dir)| *index > 0 && data_dir.name == *host);
                if let Some((_, own)) = own {
                    return Ok(vec![own]);
                }

                let reason = "no database or backup has the same history";
                let salvage = etcdops("recover").arg("--salvage").arg(host);
                let reason = format!("{reason}. To save the readable keys, run: {salvage}");
                Err(unreadable.unwrap_or_else(|| refused(&format!("replay the WAL of {host}"), reason)))
            }
        }
    }
}
