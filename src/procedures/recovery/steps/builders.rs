//! Chooses what builds the data directories of a restore: etcd's own tool if every member has one that fits, and
//! etcdops otherwise.

use super::etcd_restore::find_fitting_tool;
use crate::host::service::ServiceState;

/// Whether the host's own tool can restore for its etcd.
///
/// A tool fits an etcd of its own minor version. Tools before 3.5 leave the old members in the database, where etcd 3.6
/// finds them again, so they are not used for an unknown version.
pub(super) fn has_tool(service: &ServiceState, bump: u64) -> bool {
    let Ok((_, tool_version)) = find_fitting_tool(service, "", bump) else { return false };
    match service.software.version {
        Some(installed) => installed.series() == tool_version.series(),
        None => tool_version.has_etcdutl(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::SoftwareState;

    #[test]
    fn a_tool_must_fit_the_installed_etcd_and_the_bump() {
        for (etcd, tool, bump, fits) in [
            ("3.5.35", "etcdutl 3.5.16", 7, true),
            ("3.4.23", "etcdctl 3.4.23", 0, true),
            ("3.4.23", "etcdctl 3.4.23", 7, false),
            ("3.4.23", "etcdctl 3.4.27", 7, true),
            ("3.6.16", "etcdctl 3.4.23", 0, false),
            ("3.6.16", "etcdctl 3.6.16", 0, false),
            ("3.6.16", "", 0, false),
            ("", "etcdctl 3.4.23", 0, false),
        ] {
            let tools = tool.split_once(' ').map(|(name, version)| (name.to_owned(), version.parse().unwrap()));
            let service = ServiceState {
                software: SoftwareState {
                    version: etcd.parse().ok(),
                    tools: tools.into_iter().collect(),
                    ..SoftwareState::default()
                },
                ..ServiceState::default()
            };
            assert_eq!(has_tool(&service, bump), fits, "etcd {etcd}, {tool}, bump {bump}");
        }
    }
}
