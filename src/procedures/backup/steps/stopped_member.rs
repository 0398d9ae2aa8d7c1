//! Whether etcd can start again on a host that is stopped for a copy of its files.

use crate::host::service::ServiceState;
use crate::op::DataDirState;

/// The observed reasons not to start etcd again.
#[derive(Clone, Debug, Default)]
pub(super) struct StartObstacles {
    /// Why the service would fail to start.
    pub(super) service_error: Option<String>,
    /// Why the data is not intact. Also `None` if it could not be read.
    pub(super) damage: Option<String>,
    pub(super) is_crashing: bool,
}

impl StartObstacles {
    /// `data_dir` is `None` if it could not be read.
    pub(super) fn find(service: &ServiceState, data_dir: Option<&DataDirState>) -> Self {
        Self {
            service_error: service.start_error(),
            damage: data_dir.filter(|data_dir| !data_dir.is_intact()).map(DataDirState::describe_damage),
            is_crashing: service.is_restarting() && !service.start_timed_out(),
        }
    }

    /// A start could only fail, or let etcd rewrite the corrupt files that a recovery still needs.
    pub(super) fn forbids_start(&self) -> bool {
        self.is_crashing || self.service_error.is_some() || self.damage.is_some()
    }

    /// Why etcd cannot start, if a reason is known.
    pub(super) fn describe(&self) -> Option<&str> {
        self.service_error.as_deref().or(self.damage.as_deref()).filter(|reason| !reason.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_obstacle_forbids_the_start() {
        let none = StartObstacles::default;
        assert!(!none().forbids_start());
        assert!(StartObstacles { is_crashing: true, ..none() }.forbids_start());
        assert!(StartObstacles { service_error: Some("masked".to_owned()), ..none() }.forbids_start());
        assert!(StartObstacles { damage: Some(String::new()), ..none() }.forbids_start());
    }

    #[test]
    fn unread_data_is_not_reported_as_damaged() {
        let service = ServiceState::default();
        assert_eq!(StartObstacles::find(&service, None).damage, None);
        assert!(StartObstacles::find(&service, Some(&DataDirState::default())).damage.is_some());
    }
}
