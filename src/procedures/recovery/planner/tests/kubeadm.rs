//! Options on a kubeadm node.

use super::*;
use crate::host::service::ServiceState;
use crate::op::host::upgrade_backups::UpgradeBackup;

const PATH: &str = "/etc/kubernetes/tmp/kubeadm-backup-etcd-2026-03-01-10-00-00";

fn with_upgrade_backup(findings: &Findings, known: &LastKnownState) -> Choices {
    let (taken, data_dir) =
        ("2026-03-01T10:00:00Z".parse().unwrap(), DataDirState { database_intact: true, ..member_data(1, 5, 5) });
    let backup = UpgradeBackup { path: PATH.to_owned(), database: String::new(), taken, data_dir };
    let backup = HostUpgradeBackup { host: "etcd-1".to_owned(), backup };
    let mut choices = findings.choices(&cluster(), &[], None);
    let now = "2026-11-20T00:00:00Z".parse().unwrap();
    findings.offer_upgrade_backup(&mut choices, &backup, &cluster(), known, &BackupList::default(), now);
    choices
}

#[test]
fn the_backup_of_an_upgrade_is_offered_next_to_a_salvage_and_never_recommended() {
    let damaged =
        |number| Some(DataDirState { damage: vec!["database: page 7".to_owned()], ..member_data(number, 90, 90) });
    let findings = found(&[damaged(1), damaged(2), damaged(3)]);
    let choices = with_upgrade_backup(&findings, &LastKnownState::default());
    let open: Vec<&Choice> = choices.possible().collect();
    assert_eq!(open.iter().map(|choice| choice.method.name()).collect::<Vec<_>>(), ["from-backup", "salvage"]);
    assert_eq!(open[0].command.to_string(), format!("etcdops recover --from-backup etcd-1:{PATH}"));
    assert_eq!((open[0].loss.revisions, choices.recommended), (85, None));

    let other = LastKnownState { cluster_id: Some(Id(10)), ..LastKnownState::default() };
    let choices = with_upgrade_backup(&findings, &other);
    let refused = choices.all.iter().find(|choice| choice.method.name() == "from-backup").unwrap();
    assert!(refused.refused.is_some() && refused.anyway_text().unwrap().contains("--accept backup"), "{refused:?}");
}

#[test]
fn nothing_is_recommended_while_a_lost_address_prevents_the_start() {
    let mut findings = found(&[Some(member_data(1, 9, 9)), Some(member_data(2, 9, 9)), Some(member_data(3, 9, 9))]);
    assert_eq!(findings.choices(&cluster(), &[backup(5)], None).recommended, Some(0));
    for host in ["etcd-1", "etcd-2"] {
        findings.services.insert(host.to_owned(), ServiceState::default());
        findings.refused_hosts.push(HostFault::new(host, Basis::StartCheck, "10.0.0.11 is gone", "Replace it"));
    }
    let choices = findings.choices(&cluster(), &[backup(5)], None);
    assert_eq!(choices.recommended, None);
    assert!(choices.all[0].refusal().unwrap().contains("10.0.0.11"));
    assert!(choices.advice().unwrap().ends_with("Replace it"));
}
