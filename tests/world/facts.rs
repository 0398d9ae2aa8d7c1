//! Faults that an inspection measures: full disks, old binaries, wrong clocks and low quotas.

use etcdops::cluster::version::Version;
use etcdops::host::service::{ClockState, DiskUsage, HostClock, OwnCertificate};

use super::World;
use super::service::ENV_FILE;
use super::state::{SimHost, State};

impl SimHost {
    pub(super) fn own_certificates(&self) -> Vec<OwnCertificate> {
        let presented = self.certificates.iter().filter(|file| file.setting.ends_with("cert-file"));
        presented
            .map(|file| OwnCertificate {
                path: file.path.clone(),
                not_before: file.not_before,
                not_after: file.not_after,
            })
            .collect()
    }
}

impl State {
    pub(super) fn read_clock(&self, host: usize) -> HostClock {
        #[expect(clippy::cast_precision_loss, reason = "a difference of clocks")]
        let offset_ms = self.hosts[host].skew as f64;
        HostClock { time: self.host_time(host), state: ClockState { round_trip_ms: 1.0, offset_ms } }
    }

    /// Whether the host's clock makes it reject the certificates of its peers, which are as old as its own.
    pub(super) fn rejects_valid_certificates(&self, host: usize) -> bool {
        let is_rejected = |certificate: &OwnCertificate| {
            certificate.is_valid_at(self.bastion_time()) && !certificate.is_valid_at(self.host_time(host))
        };
        self.hosts[host].skew != 0 && self.hosts[host].own_certificates().iter().any(is_rejected)
    }

    pub(super) fn measure_disk_usage(&self, host: usize) -> DiskUsage {
        let database = self.current_data(host).map_or(0, |data| self.database_size(data));
        DiskUsage { database, ..DiskUsage::default() }
    }

    pub(super) fn database_size(&self, data: usize) -> u64 {
        super::etcd::DB_SIZE + self.history_bytes + self.free_pages.get(&data).copied().unwrap_or_default()
    }
}

impl World {
    /// Fills the disk, on which a running etcd then exits.
    pub fn exhaust_disk(&self, host: &str) {
        self.fill_disk(host);
        self.with_host(host, |state, index| {
            if state.hosts[index].process.is_some() {
                let path = state.unit_setting(index, "data-dir").unwrap_or_default();
                state.exit(index, 1, &format!("write {path}/member/snap/db: no space left on device"));
            }
        });
    }

    /// Frees half of the disk, and starts nothing.
    pub fn free_disk(&self, host: &str) {
        self.with_host(host, |state, index| state.hosts[index].disk_free = state.hosts[index].disk_total / 2);
    }

    /// Replaces the binaries. A running etcd continues with the old ones.
    pub fn install_version(&self, host: &str, version: Version) {
        self.with_host(host, |state, index| {
            state.hosts[index].version = version;
            // The parsed configuration depends on the version.
            state.hosts[index].files.invalidate_config();
        });
    }

    pub fn installed_version(&self, host: &str) -> Version {
        self.with_host(host, |state, index| state.hosts[index].version)
    }

    /// Sets the quota of the next start.
    pub fn configure_quota(&self, host: &str, bytes: u64) {
        let text = self.read_file(host, ENV_FILE).unwrap();
        let others: String = text.split_inclusive('\n').filter(|line| !line.starts_with("ETCD_QUOTA_")).collect();
        self.write_file(host, ENV_FILE, &format!("{others}ETCD_QUOTA_BACKEND_BYTES={bytes}\n"));
    }
}
