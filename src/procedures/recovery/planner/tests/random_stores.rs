//! No rule for the choice of a backup may hide the writes of another one.

use proptest::prelude::*;

use super::*;
use crate::backup_list::{Lineage, StoredBackup};
use crate::etcd_files::{Agreement, BackupMethod, Extracted, Manifest};
use crate::procedures::recovery::assess::OtherLoss;

const ID: Id = Id(0x1a);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Live,
    Imported,
    History,
    Behind,
    Forked,
    Corrupt,
    Disputed,
    Salvaged,
    WithoutAuth,
    Damaged,
}

fn make_backup(number: usize, kind: Kind, revision: u64) -> StoredBackup {
    let taken = Timestamp::from_second(3600 * i64::try_from(number).unwrap()).unwrap();
    let mut backup = sample(&format!("b{number}"), taken);
    let manifest = &mut backup.manifest;
    manifest.content.revision = revision;
    manifest.content.applied_index = revision + 5;
    manifest.content.members = (1..=3).map(member).collect();

    match kind {
        Kind::Live => {}
        Kind::Imported => (manifest.how, manifest.source.cluster_id) = (BackupMethod::Added, None),
        Kind::History => manifest.how = BackupMethod::History,
        Kind::Behind | Kind::Forked => {
            (manifest.source.agreement, manifest.source.possibly_behind) = (Some(Agreement::Unknown), true);
            manifest.source.diverges_from = (kind == Kind::Forked).then(|| "b0".to_owned());
        }
        Kind::Corrupt => manifest.source.agreement = Some(Agreement::Minority),
        Kind::Disputed => manifest.source.agreement = Some(Agreement::Disputed),
        Kind::Salvaged => manifest.salvaged = Some(Box::default()),
        Kind::WithoutAuth => manifest.extracted = Some(Extracted { auth_disabled: true, ..Extracted::default() }),
        Kind::Damaged => manifest.damage = Some("page 3".to_owned()),
    }
    backup
}

fn make_store(backups: &[(Kind, u64)]) -> BackupList {
    let backups =
        backups.iter().enumerate().rev().map(|(number, (kind, revision))| make_backup(number, *kind, *revision));
    BackupList { backups: backups.collect(), broken: Vec::new() }
}

fn known() -> LastKnownState {
    LastKnownState { cluster_id: Some(ID), members: (1..=3).map(member).collect(), ..LastKnownState::default() }
}

/// The options after all hosts have lost their data.
fn list_choices(store: &BackupList) -> Choices {
    let backups = BackupFound::of(store, &cluster(), &known(), Timestamp::MAX);
    found(&[Some(empty()), Some(empty()), Some(empty())]).choices(&cluster(), &backups, None)
}

fn find_manifest<'s>(store: &'s BackupList, choice: &Choice) -> Option<&'s Manifest> {
    Some(&store.find(choice.method.source()?)?.manifest)
}

fn find_other_history(loss: &Loss) -> Option<&str> {
    loss.other.iter().find_map(|other| match other {
        OtherLoss::HistoryInBackup(name) => Some(name.as_str()),
        _ => None,
    })
}

/// The revisions that the loss line counts, in all its parts.
fn count_lost_revisions(loss: &Loss) -> u64 {
    let in_backups = loss.other.iter().map(|other| match other {
        OtherLoss::OnlyInBackup { revisions, .. } => *revisions,
        _ => 0,
    });
    loss.revisions + in_backups.sum::<u64>()
}

fn any_store() -> impl Strategy<Value = Vec<(Kind, u64)>> {
    use Kind::{Behind, Corrupt, Damaged, Disputed, Forked, History, Imported, Live, Salvaged, WithoutAuth};
    let kinds = vec![Live, Live, Imported, History, Behind, Forked, Corrupt, Disputed, Salvaged, WithoutAuth, Damaged];
    prop::collection::vec((prop::sample::select(kinds), 2..40_u64), 1..7)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn every_verified_backup_counts_toward_the_loss_of_every_option(backups in any_store()) {
        let store = make_store(&backups);
        let verified = backups.iter().filter(|(kind, _)| *kind != Kind::Damaged);
        let Some(highest) = verified.map(|(_, revision)| *revision).max() else { return Ok(()) };

        let mut highest_offered = 0;
        for choice in list_choices(&store).all {
            let Some(manifest) = find_manifest(&store, &choice) else { continue };
            let revision = manifest.content.revision;
            highest_offered = highest_offered.max(revision);

            let summary = choice.loss.summary();
            // The revisions of two histories cannot be subtracted, so the line may name a forked backup instead.
            let named = find_other_history(&choice.loss).and_then(|name| store.find(name));
            prop_assert!(named.is_none_or(|fork| fork.manifest.source.diverges_from.is_some()), "{summary}");

            let needs_count = |kind: Kind| kind != Kind::Damaged && (kind != Kind::Forked || named.is_none());
            let to_count = backups.iter().filter(|(kind, _)| needs_count(*kind)).map(|(_, revision)| *revision);
            let lost = to_count.max().unwrap_or(0).saturating_sub(revision);
            prop_assert!(count_lost_revisions(&choice.loss) >= lost, "{}: {summary}", manifest.name);
            prop_assert!(revision == highest || !summary.contains("none known"), "{}: {summary}", manifest.name);
        }
        prop_assert_eq!(highest_offered, highest);
    }

    #[test]
    fn a_backup_that_may_be_corrupt_wins_only_without_another(backups in any_store()) {
        let store = make_store(&backups);
        let has_other = backups.iter().any(|(kind, _)| matches!(kind, Kind::Live | Kind::Behind | Kind::Imported));
        let default = store.default_for_restore(&Lineage::of(&store, &cluster(), &known()), Timestamp::MAX);

        prop_assert!(!has_other || !default.unwrap().manifest.may_have_wrong_data());
    }
}

#[test]
fn a_corrupt_backup_is_listed_last_and_a_history_snapshot_leaves_the_choice_open() {
    let summarize = |kind| {
        let choices = list_choices(&make_store(&[(Kind::Live, 5), (kind, 15)]));
        let offered: Vec<&str> = choices.possible().filter_map(|choice| choice.method.source()).collect();
        let recommended = choices.recommended.and_then(|position| choices.all[position].method.source());
        format!("{} recommends {recommended:?}", offered.join(","))
    };

    assert_eq!(summarize(Kind::Behind), r#"b1 recommends Some("b1")"#);
    assert_eq!(summarize(Kind::Corrupt), r#"b0,b1 recommends Some("b0")"#);
    assert_eq!(summarize(Kind::History), "b1,b0 recommends None");
    assert_eq!(summarize(Kind::Forked), "b1,b0 recommends None");
}

#[test]
fn the_delta_snapshots_of_an_import_count_toward_its_loss() {
    let mut store = make_store(&[(Kind::Imported, 5)]);
    store.backups[0].manifest.source.origin.delta_revision = Some(40);

    let choices = list_choices(&store);
    let restore = choices.possible().next().unwrap();
    assert_contains(&restore.loss.summary(), "at least 35 revisions");
}
