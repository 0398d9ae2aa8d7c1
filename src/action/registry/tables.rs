//! The table of actions, one line each.

use super::ActionKind;
use crate::action::{
    Kind, SAYS, alarm_disarm, authorities_inspect, authorities_trust, backup_copy, backup_fetch, backup_prune,
    backup_salvage, backup_send, backup_take, backup_verify, certificates_inspect, certificates_make,
    certificates_renew, clients_stop, cluster_downgrade, cluster_report, config_freeze, etcd_compact, etcd_configure,
    etcd_defragment, etcd_delete_data, etcd_force, etcd_log_level, etcd_prove, etcd_restore, etcd_restore_for,
    etcd_send_data, etcd_survey, etcd_swap, etcd_upgrade, file_carry, file_discard, file_move, file_move_aside,
    file_own, file_put, file_swap, file_write, host_reboot, host_run, http_request, keys_compare, keys_restore,
    leader_move, member_add, member_order, member_promote, member_remove, member_update, members_tell, messages,
    programs_send, raft_snapshot, recovery, service_inspect, service_listen, service_override, service_restart,
    service_start, service_stop, upgrade_path,
};

/// The actions, in the order of the reference.
pub static ACTIONS: &[ActionKind] = &[
    ActionKind::on_hosts::<service_stop::ServiceStop>(
        "service.stop",
        "Stops etcd on the host and proves it: unit inactive, nothing holds its directories, ports closed.",
        &[("data_dir", Kind::Text), ("fenced", Kind::Bool), (SAYS, Kind::Text)],
    )
    .held(),
    ActionKind::on_hosts::<service_start::ServiceStart>(
        "service.start",
        "Starts etcd on the host, without waiting for quorum; state in `expect` what must hold afterwards.",
        &[("invocation", Kind::Text)],
    )
    .starts_member(),
    ActionKind::on_hosts::<service_restart::ServiceRestart>(
        "service.restart",
        "Restarts etcd on the host once.",
        &[("invocation", Kind::Text)],
    )
    .starts_member(),
    ActionKind::on_hosts::<service_inspect::ServiceInspect>(
        "service.inspect",
        "Looks at the unit, its settings, its process and its data directory.",
        service_inspect::OUTPUT,
    ),
    ActionKind::of::<member_add::MemberAdd>(
        "member.add",
        "Adds a member, as a learner or as a voter. An existing one with the same peer URLs counts only if it is a learner and a learner is wanted.",
        member_add::OUTPUT,
    ),
    ActionKind::of::<member_remove::MemberRemove>(
        "member.remove",
        "Removes a member for good. One that is gone already is success.",
        member_remove::OUTPUT,
    ),
    ActionKind::of::<member_promote::MemberPromote>(
        "member.promote",
        "Makes a learner that has caught up a voter.",
        member_promote::OUTPUT,
    ),
    ActionKind::of::<member_update::MemberUpdate>(
        "member.update",
        "Changes the peer URLs of a member; its host must listen on the new ones already.",
        member_update::OUTPUT,
    ),
    ActionKind::of::<member_order::MemberOrder>(
        "member.order",
        "Simulates a replacement both ways round and says which goes first, and why. A look: for `facts`.",
        member_order::OUTPUT,
    ),
    ActionKind::of::<members_tell::MembersTell>(
        "members.tell",
        "Shows what to update in clients, load balancers, firewalls and discovery records, with the exact new values.",
        members_tell::OUTPUT,
    ),
    ActionKind::on_hosts::<service_listen::ServiceListen>(
        "service.listen",
        "Finds the addresses at which etcd must listen for its peers while its peer URL changes, and afterwards. A look: for `facts`.",
        service_listen::OUTPUT,
    ),
    ActionKind::on_hosts::<service_override::ServiceOverride>(
        "service.override",
        "Settings for etcd under /run, in force until they are removed; restarts nothing. With `lease` the host removes them automatically.",
        &[("lease_ends", Kind::Text)],
    )
    .held(),
    ActionKind::on_hosts::<etcd_log_level::EtcdLogLevel>(
        "etcd.log_level",
        "Sets the log level while etcd runs (up to 3.4), and proves it by what the unit logs.",
        &[("level", Kind::Text), ("lease_ends", Kind::Text)],
    ),
    ActionKind::on_hosts::<config_freeze::ConfigFreeze>(
        "config.freeze",
        "Stops configuration management from touching the host, with the inventory's command.",
        &[("frozen", Kind::Bool)],
    )
    .held(),
    ActionKind::on_hosts::<config_freeze::ConfigThaw>(
        "config.thaw",
        "Lets configuration management touch the host again, unless it was frozen before.",
        &[("frozen", Kind::Bool)],
    ),
    ActionKind::on_hosts::<file_put::FilePut>(
        "file.put",
        "Sends a file to the host; it gets its name there only when its digest is right.",
        &[("path", Kind::Text), ("sha256", Kind::Text)],
    ),
    ActionKind::on_hosts::<file_carry::FileCarry>(
        "file.carry",
        "Brings a file of another host to this one, through the bastion, which keeps nothing of it; it gets its name only when its digest is right.",
        &[("path", Kind::Text), ("sha256", Kind::Text)],
    ),
    ActionKind::on_hosts::<file_discard::FileDiscard>(
        "file.discard",
        "Removes a file that the run itself has put into its own folder on the host. Nothing else is ever removed.",
        &[("path", Kind::Text)],
    ),
    ActionKind::on_hosts::<file_write::FileWrite>(
        "file.write",
        "Writes a whole file; the old one is kept under the run's folder on the host.",
        &[("path", Kind::Text)],
    ),
    ActionKind::on_hosts::<file_move::FileMove>("file.move", "Renames a file or folder, never over another.", &[("path", Kind::Text)]),
    ActionKind::on_hosts::<file_move_aside::FileMoveAside>(
        "file.move_aside",
        "Moves a folder out of the way; nothing is deleted. Of a mount point the contents go into a folder inside it.",
        &[("path", Kind::Text)],
    ),
    ActionKind::on_hosts::<file_swap::FileSwap>(
        "file.swap",
        "Puts a folder in the place of another one, which is renamed.",
        &[("path", Kind::Text)],
    ),
    ActionKind::on_hosts::<file_own::FileOwn>("file.own", "Sets owner and mode.", &[("path", Kind::Text)]),
    ActionKind::on_hosts::<host_run::HostRun>(
        "host.run",
        "Runs a command on the host. State its risk, whether it is repeatable, and what it does to the member.",
        &[("code", Kind::Number), ("stdout", Kind::Text), ("stderr", Kind::Text)],
    ),
    ActionKind::on_hosts::<host_reboot::HostReboot>(
        "host.reboot",
        "Restarts the host and waits until it has booted again. A host that does not come back within the step's `within` fails the step; `resume` continues once it is back.",
        host_reboot::OUTPUT,
    )
    .starts_member(),
    ActionKind::of::<http_request::HttpRequestAction>(
        "http.request",
        "Sends one HTTP request from the bastion. Any method but GET must be safe to send twice.",
        &[("status", Kind::Number), ("body", Kind::Text)],
    ),
    ActionKind::of::<leader_move::LeaderMove>(
        "leader.move",
        "Moves leadership away from a member, if it leads.",
        &[("leader", Kind::Text), ("alone", Kind::Bool)],
    ),
    ActionKind::of::<alarm_disarm::AlarmDisarm>(
        "etcd.alarm_disarm",
        "Disarms an alarm, member by member, until no member shows it.",
        &[],
    ),
    ActionKind::of::<etcd_compact::EtcdCompact>(
        "etcd.compact",
        "Drops the history of all keys up to the present revision, and waits until its pages are free. Keys and values stay.",
        &[],
    ),
    ActionKind::of::<etcd_defragment::EtcdDefragment>(
        "etcd.defragment",
        "Rewrites the database of a member without its free pages. The member answers nothing meanwhile.",
        etcd_defragment::OUTPUT,
    ),
    ActionKind::on_hosts::<etcd_configure::EtcdConfigure>(
        "etcd.configure",
        "Writes settings of etcd in the place where the host sets each of them, and keeps the old file. A joining member also gets its URLs if the host sets none. It restarts nothing.",
        etcd_configure::OUTPUT,
    ),
    ActionKind::on_hosts::<certificates_inspect::CertificatesInspect>(
        "certificates.inspect",
        "Finds the certificates of etcd on a host that are to be renewed, and the key of their authority. A look: for `facts`.",
        certificates_inspect::OUTPUT,
    ),
    ActionKind::on_hosts::<certificates_make::CertificatesMake>(
        "certificates.make",
        "Makes a private key and a certificate for an etcd that has none, in `/etc/etcd/pki`. Let `etcd.configure` name them first.",
        certificates_make::OUTPUT,
    ),
    ActionKind::on_hosts::<certificates_renew::CertificatesRenew>(
        "certificates.renew",
        "Renews certificates of etcd on the host, signed with the key of an authority or by a command, and proves them by new connections; otherwise the old ones are put back. Nothing is restarted.",
        certificates_renew::OUTPUT,
    ),
    ActionKind::on_hosts::<authorities_inspect::AuthoritiesInspect>(
        "authorities.inspect",
        "Finds the certificate authorities that etcd on a host trusts, and the files to change so that it trusts another one, or none that is not used. A look: for `facts`.",
        authorities_inspect::OUTPUT,
    ),
    ActionKind::on_hosts::<authorities_trust::AuthoritiesTrust>(
        "authorities.trust",
        "Writes the certificate authorities that etcd trusts from its next start on.",
        &[(SAYS, Kind::Text)],
    ),
    ActionKind::of::<upgrade_path::UpgradePath>(
        "etcd.upgrade_path",
        "Finds the versions on the way to another one, and checks everything that would keep etcd from starting. A look: for `facts`.",
        upgrade_path::OUTPUT,
    ),
    ActionKind::on_hosts::<programs_send::SendPrograms>(
        "etcd.send_programs",
        "Sends the programs of one version of etcd from this machine to the host and tries them there. Nothing uses them yet.",
        &[],
    ),
    ActionKind::on_hosts::<etcd_upgrade::EtcdUpgrade>(
        "etcd.upgrade",
        "Installs another version of etcd on the host and restarts etcd with it. If it does not start, the host installs the previous version again.",
        &[("version", Kind::Text)],
    )
    .starts_member(),
    ActionKind::on_hosts::<raft_snapshot::RaftSnapshot>(
        "etcd.raft_snapshot",
        "Has the member on the host write a raft snapshot: a newer etcd need not read older entries of the log.",
        &[("index", Kind::Number)],
    )
    .starts_member(),
    ActionKind::of::<cluster_downgrade::ClusterDowngrade>(
        "cluster.downgrade",
        "Has etcd bring its data into the form of the minor version before, while all members run. Since 3.6.",
        &[],
    ),
    ActionKind::of::<cluster_downgrade::CancelDowngrade>(
        "cluster.cancel_downgrade",
        "Cancels what `cluster.downgrade` has begun, as long as a member runs the newer version.",
        &[],
    ),
    ActionKind::on_hosts::<etcd_restore::EtcdRestore>(
        "etcd.restore",
        "Makes a data directory from a backup, next to the old one, with a fresh cluster token; nothing has to be stopped for it.",
        &[("path", Kind::Text), ("sha256", Kind::Text), (SAYS, Kind::Text)],
    ),
    ActionKind::on_hosts::<etcd_restore_for::EtcdRestoreFor>(
        "etcd.restore_for",
        "Makes the data directory of another host, which lacks the tool, in an archive in the run's folder: carry it there with `file.carry`, and unpack it with `etcd.restore`.",
        &[("path", Kind::Text), ("sha256", Kind::Text), (SAYS, Kind::Text)],
    ),
    ActionKind::on_hosts::<etcd_send_data::EtcdSendData>(
        "etcd.send_data",
        "Sends the data directory of a stopped and fenced member, with its log, into an archive on another host, through the bastion, which keeps nothing of it; the archive gets its name when it is whole. Nothing is deleted.",
        etcd_send_data::OUTPUT,
    ),
    ActionKind::on_hosts::<etcd_delete_data::EtcdDeleteData>(
        "etcd.delete_data",
        "Deletes the contents of a stopped and fenced member's data directory, once `etcd.send_data` has copied them to another host: only if both are still byte for byte the same. The directory itself, and a mount, stay.",
        &[(SAYS, Kind::Text)],
    ),
    ActionKind::on_hosts::<etcd_swap::EtcdSwap>(
        "etcd.swap",
        "Puts a restored data directory in the place of the old one, which is renamed; for mount points, the contents. This starts a new cluster.",
        &[("path", Kind::Text), ("old", Kind::Text)],
    ),
    ActionKind::on_hosts::<etcd_prove::EtcdProve>(
        "etcd.prove",
        "Writes and reads through the host's member: a transaction that goes through the log and changes no key, then a read through the quorum.",
        &[],
    ),
    ActionKind::on_hosts::<etcd_force::EtcdForce>(
        "etcd.force_new_cluster",
        "Starts etcd, with the override `force-new-cluster` in place, so that its member is alone in the cluster; learners that stay are removed.",
        &[("member_id", Kind::Text)],
    )
    .starts_member(),
    ActionKind::on_hosts::<etcd_survey::EtcdSurvey>(
        "etcd.survey",
        "Reads the data directory of a host without changing it: whose it is, how far its log and database go.",
        etcd_survey::OUTPUT,
    ),
    ActionKind::of::<recovery::dead::RecoveryDead>("recovery.dead", "Finds the members of hosts that are declared dead, and whether they alone would have a quorum. A look: for `facts`.", recovery::dead::OUTPUT),
    ActionKind::of::<recovery::start::RecoveryStart>("recovery.start", "Finds the hosts on which etcd can be started without a loss. A look: for `facts`.", recovery::start::OUTPUT),
    ActionKind::of::<recovery::from_backup::RecoveryFromBackup>("recovery.from_backup", "Finds the part of each host in a restore, and says what the restore loses. A look: for `facts`.", recovery::from_backup::OUTPUT),
    ActionKind::of::<recovery::from_survivor::RecoveryFromSurvivor>("recovery.from_survivor", "Finds the newest copy and the part of each other host, and says what a recovery from it loses. A look: for `facts`.", recovery::from_survivor::OUTPUT),
    ActionKind::of::<recovery::from_v2_backup::RecoveryFromV2Backup>("recovery.from_v2_backup", "Finds the part of each host when data of the v2 API comes back, and says what that loses. A look: for `facts`.", recovery::from_v2_backup::OUTPUT),
    ActionKind::of::<backup_take::BackupTake>(
        "backup.take",
        "Takes a backup: a snapshot from a healthy member, verified before it gets its name.",
        backup_take::OUTPUT,
    )
    .in_library(),
    ActionKind::on_hosts::<backup_copy::BackupCopy>(
        "backup.copy",
        "Copies the data directory of a stopped member, with its log, into an archive on its host; `backup.fetch` brings it into the library.",
        backup_copy::OUTPUT,
    ),
    ActionKind::on_hosts::<backup_fetch::BackupFetch>(
        "backup.fetch",
        "Fetches a cold copy from the host into the library, checks its digest and reads its database.",
        backup_fetch::OUTPUT,
    ),
    ActionKind::of::<backup_salvage::BackupSalvage>(
        "backup.salvage",
        "Makes a backup of what can still be read of damaged data directories, and says what is missing.",
        backup_salvage::OUTPUT,
    ),
    ActionKind::of::<backup_verify::BackupVerify>(
        "backup.verify",
        "Reads every page of a backup of the library again and records the proof.",
        backup_verify::OUTPUT,
    )
    .in_library(),
    ActionKind::of::<backup_prune::BackupPrune>(
        "backup.prune",
        "Removes live backups that the inventory's rules no longer keep; never the newest verified one, nor the newest that a recovery restores.",
        backup_prune::OUTPUT,
    )
    .in_library(),
    ActionKind::of::<backup_send::BackupSend>(
        "backup.send",
        "Copies backups, encrypted, to the places away from this machine that the inventory names, and removes copies there by its rules.",
        backup_send::OUTPUT,
    )
    .in_library(),
    ActionKind::of::<keys_compare::KeysCompare>(
        "keys.compare",
        "Compares keys of a backup with those of the cluster. A look: for `facts`.",
        keys_compare::OUTPUT,
    ),
    ActionKind::of::<keys_restore::KeysRestore>(
        "keys.restore",
        "Writes what `keys.compare` has found different, in transactions that are carried out only if no key has changed since.",
        keys_restore::OUTPUT,
    ),
    ActionKind::of::<cluster_report::ClusterReport>(
        "cluster.report",
        "Says what the cluster comes to: its members, and the hash, revision and keys that they hold.",
        cluster_report::OUTPUT,
    ),
    ActionKind::of::<clients_stop::ClientsStop>(
        "clients.stop",
        "Stops the clients with the inventory's command, on the bastion; does nothing if there is none.",
        &[],
    )
    .held(),
    ActionKind::of::<clients_stop::ClientsStart>(
        "clients.start",
        "Starts the clients with the inventory's command, on the bastion; does nothing if there is none.",
        &[],
    ),
    ActionKind::of::<messages::Wait>("wait", "Does nothing; the step's `expect` is waited for.", &[]),
    ActionKind::of::<messages::Confirm>("confirm", "A question, asked before anything changes.", &[]),
    ActionKind::of::<messages::Note>("note", "Shows a text to the operator, and records it.", &[]),
];
