//! The faults that a member can draw.

use crate::support::lab::Lab;

pub const MEMBER: &str = "/var/lib/etcd/default/member";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    None,
    Hung,
    Gone,
    Stopped,
    Wiped,
    DatabaseDamaged,
    DatabaseDeleted,
    DatabaseTruncated,
    /// A power cut has lost the latest commits of the database, but not those of the WAL.
    DatabaseOld,
    WalDamaged,
    WalDeleted,
    RolledBack,
    /// The member was wiped, and started with only itself in `initial-cluster`.
    OwnCluster,
    ReadOnlyDisk,
    Masked,
    OwnedByRoot,
    BinaryMissing,
    UnknownFlag,
    InvalidSetting,
    PortTaken,
    AddressLost,
    GroupMissing,
    FewDescriptors,
    /// `ExecStartPre=` fails without a message, so only an attempt finds it.
    HookFails,
    /// etcd is stopped, and its configuration still has `force-new-cluster`.
    ForceLeftOver,
    DiskFull,
    /// The host has the minor version before that of the cluster.
    OldBinary,
    /// The member runs the next minor version, as in an unfinished upgrade.
    NewBinary,
    WrongClock,
}

impl Fault {
    pub const OF_MEMBER: [Self; 13] = [
        Self::None,
        Self::Hung,
        Self::Gone,
        Self::Stopped,
        Self::Wiped,
        Self::DatabaseDamaged,
        Self::DatabaseDeleted,
        Self::DatabaseTruncated,
        Self::DatabaseOld,
        Self::WalDamaged,
        Self::WalDeleted,
        Self::RolledBack,
        Self::OwnCluster,
    ];

    /// The data is intact, but etcd cannot run on the host.
    pub const OF_HOST: [Self; 12] = [
        Self::ReadOnlyDisk,
        Self::Masked,
        Self::OwnedByRoot,
        Self::BinaryMissing,
        Self::UnknownFlag,
        Self::InvalidSetting,
        Self::PortTaken,
        Self::AddressLost,
        Self::GroupMissing,
        Self::FewDescriptors,
        Self::HookFails,
        Self::ForceLeftOver,
    ];

    /// etcdops measures these, and its advice must name the repair.
    pub const REPAIRABLE: [Self; 4] = [Self::DiskFull, Self::OldBinary, Self::NewBinary, Self::WrongClock];

    pub fn needs_spare(self) -> bool {
        self == Self::Gone || Self::OF_HOST.contains(&self)
    }

    /// Whether a recommended command may fail, because no check can tell that the fault lasts.
    pub fn may_be_hidden(self) -> bool {
        matches!(self, Self::HookFails | Self::FewDescriptors | Self::GroupMissing)
    }

    /// The problems that `health` reports if a member serves in spite of the fault.
    pub fn remaining_problems(self) -> &'static [&'static str] {
        match self {
            Self::DiskFull => &["disk-nearly-full", "next-start-unsafe"],
            Self::OldBinary | Self::NewBinary => &["versions-differ"],
            Self::WrongClock => &["clock-skew"],
            _ => &[],
        }
    }

    /// Whether the host still has the writes since the backup, in its database or in its WAL.
    pub fn keeps_writes(self) -> bool {
        !matches!(self, Self::Gone | Self::Wiped | Self::RolledBack | Self::OwnCluster)
    }

    /// Whether it uses the earlier copy of the data in `/root/image`.
    pub fn needs_image(self) -> bool {
        matches!(self, Self::RolledBack | Self::DatabaseOld)
    }

    /// The shell command that causes it while etcd is stopped.
    fn script(self, host: &str) -> Option<String> {
        let overwrite = "conv=notrunc status=none";
        let set = |line: &str| format!("echo {line} >>/etc/default/etcd");
        let in_unit = |line: &str| {
            let directory = "/etc/systemd/system/etcd.service.d";
            format!(
                "mkdir -p {directory} && printf '[Service]\\n{line}\\n' >{directory}/fault.conf && systemctl daemon-reload"
            )
        };
        Some(match self {
            Self::None
            | Self::Hung
            | Self::Gone
            | Self::Stopped
            | Self::DiskFull
            | Self::OldBinary
            | Self::NewBinary
            | Self::WrongClock => return None,
            Self::Wiped => format!("rm -r {MEMBER}"),
            Self::DatabaseDamaged => format!("dd if=/dev/zero of={MEMBER}/snap/db bs=32K count=1 {overwrite}"),
            Self::DatabaseDeleted => format!("rm {MEMBER}/snap/db"),
            Self::DatabaseTruncated => format!("truncate -s 9000 {MEMBER}/snap/db"),
            Self::DatabaseOld => format!("cp -a /root/image/snap/db {MEMBER}/snap/db"),
            Self::WalDamaged => format!("printf %016d 0 | dd of=$(ls {MEMBER}/wal/*.wal) bs=1 seek=1500 {overwrite}"),
            Self::WalDeleted => format!("rm -r {MEMBER}/wal"),
            Self::RolledBack => format!("rm -r {MEMBER} && cp -a /root/image {MEMBER}"),
            Self::OwnCluster => {
                let alone = set(&format!("ETCD_INITIAL_CLUSTER={host}=$ETCD_INITIAL_ADVERTISE_PEER_URLS"));
                format!("rm -r {MEMBER} && . /etc/default/etcd && {alone}")
            }
            Self::ReadOnlyDisk => {
                "mount --bind /var/lib/etcd /var/lib/etcd && mount -o remount,bind,ro /var/lib/etcd".to_owned()
            }
            Self::Masked => "systemctl mask etcd".to_owned(),
            Self::OwnedByRoot => format!("chown -R root: {MEMBER}"),
            Self::BinaryMissing => "rm /usr/bin/etcd".to_owned(),
            Self::UnknownFlag => set("DAEMON_ARGS=--no-such-flag"),
            Self::InvalidSetting => set("ETCD_HEARTBEAT_INTERVAL=900000"),
            Self::PortTaken => {
                "systemd-run --unit other /usr/sbin/sshd -D -p 2379 -o PidFile=none && sleep 1".to_owned()
            }
            Self::AddressLost => {
                "sed -i '/^ETCD_LISTEN_PEER_URLS/s,//[^:]*:,//10.77.0.99:,' /etc/default/etcd".to_owned()
            }
            Self::GroupMissing => in_unit("SupplementaryGroups=deleted"),
            Self::FewDescriptors => in_unit("LimitNOFILE=9"),
            Self::HookFails => in_unit("ExecStartPre=/bin/false"),
            Self::ForceLeftOver => set("ETCD_FORCE_NEW_CLUSTER=true"),
        })
    }
}

pub fn host(index: usize) -> String {
    format!("etcd-{}", index + 1)
}

fn installed_minor(lab: &Lab, host: &str) -> u8 {
    lab.exec(host, "etcd --version").split('.').nth(1).unwrap().parse().unwrap()
}

/// Causes one fault on each of the first hosts, and lets their units try to start.
pub fn cause(lab: &Lab, faults: &[Fault]) {
    let faults = || faults.iter().enumerate().map(|(index, fault)| (host(index), *fault));
    for (host, fault) in faults() {
        match fault {
            Fault::None => {}
            Fault::Hung => lab.freeze(&host),
            Fault::Gone => lab.kill(&host),
            _ => drop(lab.exec(&host, "systemctl kill -s KILL etcd; systemctl stop etcd")),
        }
    }
    for (host, fault) in faults() {
        match fault {
            Fault::DiskFull => lab.exhaust_disk(&host),
            Fault::OldBinary => lab.install_minor(&host, installed_minor(lab, &host) - 1),
            Fault::NewBinary => lab.install_minor(&host, installed_minor(lab, &host) + 1),
            Fault::WrongClock => lab.skew_clock(&host),
            _ => {
                let Some(script) = fault.script(&host) else { continue };
                lab.exec(&host, &script);
            }
        }
        if !matches!(fault, Fault::Masked | Fault::ForceLeftOver) {
            lab.exec(&host, "systemctl start --no-block etcd");
        }
    }
}
