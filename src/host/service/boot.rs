//! What the next boot of a host would not bring back.

/// Why a member that can restart would not survive a reboot of its host.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum BootFault {
    /// The unit of etcd, kubelet or the container engine does not start at boot.
    UnitDisabled(String),
    /// The restart policy of a container without a unit does not start it at boot.
    NoRestartPolicy,
    /// The data or WAL directory would be empty or missing.
    Storage { directory: String, mount_point: String, fault: StorageFault },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum StorageFault {
    /// tmpfs, ramfs or a RAM disk.
    InMemory,
    /// Below /tmp.
    Temporary,
    /// Nothing mounts the volume at boot.
    Undeclared,
    /// /etc/fstab names another source than the mounted one.
    OtherSource,
    /// The file `source` declares a volume that is not mounted now. It may have the real data, and would hide this.
    Hidden { source: String },
}
