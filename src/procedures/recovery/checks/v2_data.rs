//! The condition `v2_data`. A snapshot has only the keys that the v2 API served when it was taken.

use serde::{Deserialize, Serialize};

use crate::base::hint::{Hint, etcdops};
use crate::etcd_files::v2_export::V2Summary;
use crate::op::Observations;
use crate::procedures::recovery::assess::{Assessment, History};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Unmet, Verdict, refuse};

/// The restore of the backup brings back the v2 data of the cluster, if there is any.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct V2Data {
    /// The hosts to check.
    #[schemars(extend("x-host" = true, "x-supplied" = "inventory.alive"))]
    pub on: Vec<String>,
    /// The backup to restore.
    pub backup: String,
    /// The restored member that will serve the v2 API, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub through: Option<String>,
}

pub const KIND: ConditionKind = ConditionKind::new::<V2Data>("v2_data").overridable();

fn suggest_other_backup() -> Hint {
    let choose = Hint::text("choose a backup that holds it (`v2` in ") + etcdops("backups list") + "), or take one";
    Hint::when(choose, etcdops("backup").arg("--offline").placeholder("HOST"))
}

impl V2Data {
    fn judge_saved_keys(&self, saved: V2Summary) -> Verdict {
        if saved.has_nodes() && self.through.is_none() {
            return refuse(
                format!(
                    "backup {} has {}, but the restored members would not serve the v2 API",
                    self.backup,
                    saved.format_keys()
                ),
                Hint::repair("set enable-v2=true in etcd's configuration on the hosts, with etcd 3.5 or older"),
            );
        }
        if saved.lacks_accounts {
            return refuse(
                format!(
                    "backup {} lacks the v2 users and roles, so every client could read and write the v2 keys",
                    self.backup
                ),
                Hint::text("choose an offline backup (`offline, v2` in ")
                    + etcdops("backups list")
                    + "), or create them again afterwards",
            );
        }
        Ok("its v2 keys are written back".to_owned())
    }
}

impl Condition for V2Data {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("no data of the v2 API is lost by backup {}", self.backup)
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let backup = observations.backup(&self.backup);
        let assessment = Assessment::from_observations(context.cluster, observations, &self.on, History::default());

        let Some(backup) = backup? else {
            return Err(Unmet::Unknown(format!("there is no backup {}", self.backup)));
        };
        if backup.manifest.is_v2_backup() {
            return Ok("it brings v2 data back".to_owned());
        }
        if let Some(saved) = backup.manifest.content.v2_keys {
            return self.judge_saved_keys(saved);
        }
        // The hosts may have lost their data, and cannot show what is missing.
        if let Some(error) = &backup.manifest.source.v2_error {
            return refuse(format!("backup {} lacks the v2 keys ({error})", self.backup), suggest_other_backup());
        }

        let data_dirs = assessment.data_dirs();
        let holding = data_dirs.hosts(|_, data_dir| data_dir.v2_data);
        if !holding.is_empty() {
            return refuse(
                format!(
                    "data of the v2 API on {}, of which backup {} holds nothing: all of it would be lost to clients",
                    holding.join(", "),
                    self.backup
                ),
                suggest_other_backup(),
            );
        }

        // The v2 store is replicated, so one data directory answers for all. A host that is down loses nothing more.
        let is_answered = data_dirs.read.iter().any(|(_, data_dir)| data_dir.has_data);
        if !is_answered && let Some((_, error)) = data_dirs.failed.iter().find(|(_, error)| !error.is_unreachable()) {
            return Err(Unmet::Unknown(format!("failed to {error}")));
        }

        let unread: Vec<&str> = data_dirs.failed.iter().map(|(host, _)| *host).collect();
        Ok(match unread.as_slice() {
            [] => "none".to_owned(),
            unread => format!("none that could be read; not read: {}", unread.join(", ")),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::V2Data;
    use crate::backup_list::samples::sample;
    use crate::cluster::member::Id;
    use crate::cluster::version::Version;
    use crate::etcd_files::{ForcedIds, Form};
    use crate::op::data_dir::DataDirState;
    use crate::op::host::HostResponse;
    use crate::op::{BackupStoreResponse, Observation};
    use crate::step::condition::Unmet;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::membership::tests::with_context;

    #[test]
    fn a_snapshot_is_refused_if_v2_data_would_be_lost() {
        let condition =
            V2Data { on: vec!["etcd-1".to_owned(), "etcd-2".to_owned()], backup: "b".to_owned(), through: None };
        let copy = |v2_data| {
            let data_dir = DataDirState { v2_data, ..DataDirState::default() };
            Observation::Host(HostResponse::DataDir(Box::new(data_dir)))
        };
        let mut backup = sample("b", jiff::Timestamp::UNIX_EPOCH);
        let judged = |backup: &crate::backup_list::StoredBackup, second: bool| {
            let found = Observation::BackupStore(BackupStoreResponse::Found(Some(Box::new(backup.clone()))));
            let mut verdict = None;
            with_context(|context| {
                verdict = Some(condition.evaluate_with(context, &[found.clone(), copy(false), copy(second)]));
            });
            verdict.unwrap()
        };
        assert!(judged(&backup, false).is_ok());
        let Err(Unmet::Failed { detail, .. }) = judged(&backup, true) else {
            panic!("it would be lost without a word");
        };
        assert!(detail.starts_with("data of the v2 API on etcd-2,"), "{detail}");
        // The data directory of a member that held some.
        (backup.manifest.form, backup.manifest.v2_data) = (Form::DataDir, true);
        backup.manifest.source.member_id = Some(Id(1));
        assert!(judged(&backup, true).is_ok());
        backup.manifest.source.version = Some(Version::new(3, 6, 16));
        assert!(matches!(judged(&backup, true), Err(Unmet::Failed { .. })), "3.6 serves none of it");
        backup.manifest.form = Form::V2Backup;
        backup.manifest.forced = Some(ForcedIds { member_id: Id(1), cluster_id: Id(2) });
        assert!(judged(&backup, true).is_ok());
    }
}
