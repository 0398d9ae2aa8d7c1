//! Notes for the operator about the backups of a cluster that has some, or has a configured place for them.

use jiff::Timestamp;

use super::rebuild::suggest_saving_files;
use crate::backup_list::BackupList;
use crate::backup_list::lineage::ClusterFilter;
use crate::base::clock::rfc3339;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::printable::escape_line;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::Observed;
use crate::etcd_files::{BackupMethod, Manifest};
use crate::findings::problem::{Code, Problem, warning};

/// From this age on, in hours, the newest verified backup counts as old: one that is taken each day is never that old.
const OLD: i64 = 25;

/// Reports a missing or old verified backup, and one that is dated in the future, whose age is not judged.
pub fn problems(backup_list: &BackupList, whose: impl ClusterFilter, now: Timestamp) -> Vec<Problem> {
    let mut problems = Vec::new();

    match backup_list.newest_for_monitoring(whose, now) {
        Some(newest) if newest.manifest.is_dated_in_future(now) => {}
        Some(newest) => {
            if let Some(age) = too_old(now.duration_since(newest.manifest.taken).as_hours()) {
                let text = format!("The newest verified backup is {age} old.");
                problems.push(warning(Code::BackupOld, text, etcdops("backup")));
            }
        }
        None => {
            let text = "The backup store has no verified backup of this cluster.".to_owned();
            problems.push(warning(Code::BackupMissing, text, etcdops("backup")));
        }
    }

    if let Some(backup) = backup_list.backups.iter().find(|backup| backup.manifest.is_dated_in_future(now)) {
        let Manifest { name, taken, .. } = &backup.manifest;
        problems.push(warning(
            Code::BackupInFuture,
            format!(
                "Backup {name} is dated in the future ({}). The time on this machine is {}.",
                rfc3339(*taken),
                rfc3339(now)
            ),
            Hint::when(
                "Check the clock. Retention never removes this backup, so remove it once newer backups exist",
                etcdops("backups remove").arg(name),
            ),
        ));
    }

    problems
}

/// Reports a newest backup that lacks what `backups.files` asks for.
pub fn find_missing_files(
    backup_list: &BackupList,
    whose: impl ClusterFilter,
    cluster: &ClusterConfig,
    observed: &Observed,
    now: Timestamp,
) -> Option<Problem> {
    let newest = find_newest_taken(backup_list, whose, now)?;
    let members = observed.members.iter().filter(|state| state.member.is_some());
    let member_hosts: Vec<&str> = members.filter_map(|state| state.host.as_deref()).collect();
    compare_files(newest, cluster, &member_hosts)
}

/// The newest backup that etcdops took from the cluster itself. No other kind gets host files.
fn find_newest_taken(backup_list: &BackupList, whose: impl ClusterFilter, now: Timestamp) -> Option<&Manifest> {
    backup_list.backups.iter().map(|backup| &backup.manifest).find(|manifest| {
        let is_taken = matches!(manifest.how, BackupMethod::Live | BackupMethod::Cold);
        let is_derived = manifest.extracted.is_some() || manifest.salvaged.is_some() || manifest.moved_from.is_some();
        let is_own = manifest.source.cluster_id.is_none_or(|id| whose.includes(id));
        is_taken && !is_derived && is_own && manifest.is_good() && !manifest.is_dated_in_future(now)
    })
}

/// Reports only the first cause, because the next backup may remove the others too.
fn compare_files(newest: &Manifest, cluster: &ClusterConfig, member_hosts: &[&str]) -> Option<Problem> {
    let wanted = cluster.backups.files.as_ref()?;
    let report = |text: String, hint: Hint| Some(warning(Code::BackupLacksFiles, text, hint));

    let mut unsaved = Vec::new();
    for (host, reason) in &newest.attachments.unsaved {
        if cluster.host(host).is_some() && member_hosts.contains(&host.as_str()) {
            unsaved.push(format!("{host} ({})", escape_line(reason)));
        }
    }
    if !unsaved.is_empty() {
        let text = format!("The newest backup lacks the files of {}.", and_list(&unsaved));
        return report(text, etcdops("backup").into());
    }

    let Some(saved) = &newest.attachments.files else {
        return report("The newest backup has no host files.".to_owned(), suggest_saving_files(cluster));
    };
    let added: Vec<&String> = wanted.paths.iter().filter(|path| !saved.paths.contains(path)).collect();
    if !added.is_empty() {
        return report(format!("The newest backup does not include {}.", and_list(&added)), etcdops("backup").into());
    }

    let absent: Vec<&String> = wanted.paths.iter().filter(|path| saved.absent_paths.contains(path)).collect();
    if absent.is_empty() {
        return None;
    }
    let repair = Hint::repair("Correct `backups.files.paths` in the inventory").and_run(etcdops("backup"));
    report(format!("The newest backup lacks {}, which no host had.", and_list(&absent)), repair)
}

/// The formatted age of the backup, if it is old.
pub(super) fn too_old(hours: i64) -> Option<String> {
    match hours {
        ..OLD => None,
        OLD..48 => Some(format!("{hours} hours")),
        _ => Some(format!("{} days", hours / 24)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup_list::samples::sample;
    use crate::base::yaml::SourceFile;
    use crate::cluster::host::FileBackups;
    use crate::cluster::inventory::Inventory;
    use crate::cluster::member::Id;
    use crate::etcd_files::manifest::attachments::SavedFiles;
    use crate::findings::problem::Severity;
    use crate::observe::sample::assert_contains;

    #[test]
    fn only_an_old_or_a_missing_backup_is_reported() {
        let now: Timestamp = "2026-11-20T12:00:00Z".parse().unwrap();
        let reported = |hours: i64| {
            let taken = now - jiff::SignedDuration::from_hours(hours);
            let backup_list = BackupList { backups: vec![sample("b", taken)], broken: Vec::new() };
            let found = problems(&backup_list, Some(Id(0x1a)), now);
            found.into_iter().next().map(|problem| (problem.text, problem.hint.to_string()))
        };
        let text = |hours| reported(hours).map(|(text, _)| text);
        assert_eq!(text(24), None);
        assert_eq!(text(30).unwrap(), "The newest verified backup is 30 hours old.");
        assert_eq!(text(100).unwrap(), "The newest verified backup is 4 days old.");
        let (ahead, hint) = reported(-24).unwrap();
        assert_contains(
            &ahead,
            "in the future (2026-11-21T12:00:00Z). The time on this machine is 2026-11-20T12:00:00Z.",
        );
        assert!(hint.ends_with("etcdops backups remove b"), "{hint}");
        let none = problems(&BackupList::default(), None, now);
        assert!(none[0].text.contains("no verified backup") && none[0].severity == Severity::Warning);
    }

    #[test]
    fn only_backups_of_the_cluster_itself_need_host_files() {
        let now = Timestamp::UNIX_EPOCH;
        let mut backups = ["added", "history", "moved", "foreign", "own"].map(|name| sample(name, now));
        backups[0].manifest.how = BackupMethod::Added;
        backups[1].manifest.how = BackupMethod::History;
        backups[2].manifest.moved_from = Some("a:/old".to_owned());
        backups[3].manifest.source.cluster_id = Some(Id(2));

        let backup_list = BackupList { backups: backups.to_vec(), broken: Vec::new() };
        assert_eq!(find_newest_taken(&backup_list, Some(Id(0x1a)), now).unwrap().name, "own");
    }

    #[test]
    fn each_missing_part_of_the_host_files_is_reported() {
        let text = "clusters: {c: {endpoints: ['http://a:2379'], hosts: {a: {ssh: a}, removed: {ssh: removed}}}}";
        let inventory = Inventory::load_with_home(&SourceFile::new("etcdops.yaml", text), None).unwrap();
        let mut cluster = inventory.clusters.into_iter().next().unwrap().config;
        let mut newest = sample("b", Timestamp::UNIX_EPOCH).manifest;
        assert_eq!(compare_files(&newest, &cluster, &["a"]), None);

        let paths = vec!["/etc/extra".to_owned()];
        cluster.backups.files = Some(FileBackups { paths: paths.clone(), ..FileBackups::default() });
        let report = |newest: &Manifest| compare_files(newest, &cluster, &["a", "unlisted"]).map(|found| found.text);
        assert_eq!(report(&newest).unwrap(), "The newest backup has no host files.");

        newest.attachments.files = Some(SavedFiles::default());
        assert_eq!(report(&newest).unwrap(), "The newest backup does not include /etc/extra.");

        let saved = SavedFiles { paths: paths.clone(), ..SavedFiles::default() };
        newest.attachments.files = Some(SavedFiles { absent_paths: paths, ..saved.clone() });
        assert_eq!(report(&newest).unwrap(), "The newest backup lacks /etc/extra, which no host had.");

        newest.attachments.files = Some(saved);
        for host in ["removed", "unlisted"] {
            newest.attachments.unsaved.insert(host.to_owned(), "timed out".to_owned());
        }
        assert_eq!(report(&newest), None);
        newest.attachments.unsaved.insert("a".to_owned(), "timed out".to_owned());
        assert_eq!(report(&newest).unwrap(), "The newest backup lacks the files of a (timed out).");
    }
}
