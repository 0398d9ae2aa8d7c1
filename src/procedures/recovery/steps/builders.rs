//! Chooses what builds the data directories of a restore: etcd's own tool where one fits, and etcdops otherwise.

use super::etcd_restore::fitting;
use crate::cluster::version::Version;
use crate::host::service::ServiceSeen;

/// A host, with its service if it could be inspected.
pub(super) type Inspected<'a> = (&'a str, Option<&'a ServiceSeen>);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Builders<'a> {
    /// The members in `able` use their own tool, and `helper` uses its tool for the others.
    Hosts { able: Vec<&'a str>, helper: Option<&'a str> },
    /// The etcdutl of this machine is uploaded to all members.
    Lent,
    /// etcdops builds all data directories.
    Etcdops,
}

impl<'a> Builders<'a> {
    /// `hosts`: all hosts of the inventory. `local`: finds the version of etcdutl on this machine.
    pub(super) fn choose(
        members: &[Inspected<'a>],
        hosts: &[Inspected<'a>],
        bump: u64,
        local: impl FnOnce() -> Option<Version>,
    ) -> Self {
        let tool = |(host, service): &Inspected<'a>| Some(fitting((*service)?, host, bump).ok()?.1);
        let (able, lacking): (Vec<Inspected<'a>>, Vec<Inspected<'a>>) =
            members.iter().copied().partition(|member| tool(member).is_some());
        if !able.iter().all(|member| tool(member).is_some_and(|tool| fits(tool, member.1))) {
            return Self::Etcdops;
        }
        let fits_the_rest = |tool: Version| lacking.iter().all(|member| fits(tool, member.1));
        let helper = able.iter().chain(hosts).find(|host| tool(host).is_some_and(fits_the_rest));
        if lacking.is_empty() || helper.is_some() {
            let helper = helper.filter(|_| !lacking.is_empty()).map(|host| host.0);
            return Self::Hosts { able: able.iter().map(|member| member.0).collect(), helper };
        }
        let can_lend = |tool: Version| fits_the_rest(tool) && (bump == 0 || tool.restore_can_bump());
        let can_run = |member: &Inspected<'a>| member.1.is_none_or(|service| !service.cannot_run_uploads);
        if able.is_empty() && members.iter().all(can_run) && local().is_some_and(can_lend) {
            Self::Lent
        } else {
            Self::Etcdops
        }
    }
}

/// A tool fits an etcd of its own minor version. Tools before 3.5 leave the old members in the database, where etcd 3.6 finds them again, so
/// they are not used for an unknown version.
fn fits(tool: Version, service: Option<&ServiceSeen>) -> bool {
    let installed = service.and_then(|service| service.version);
    installed.map_or(tool.series() >= (3, 5), |installed| installed.series() == tool.series())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(etcd: &str, tool: &str) -> ServiceSeen {
        let tool = tool.split_once(' ').map(|(name, version)| (name.to_owned(), version.parse().unwrap()));
        ServiceSeen { version: etcd.parse().ok(), tools: tool.into_iter().collect(), ..ServiceSeen::default() }
    }

    #[test]
    fn no_tool_is_uploaded_to_a_host_that_could_not_run_it() {
        let service = ServiceSeen { cannot_run_uploads: true, ..host("3.6.16", "") };
        let members = [("a", Some(&service))];
        assert_eq!(Builders::choose(&members, &members, 0, || "3.6.4".parse().ok()), Builders::Etcdops);
    }

    #[test]
    fn etcdops_builds_unless_a_tool_fits() {
        let own = || Builders::Hosts { able: vec!["a", "b"], helper: None };
        let helped = || Builders::Hosts { able: vec!["a"], helper: Some("a") };
        for (etcd, tools, bump, local, wanted) in [
            ("3.5.35", ["etcdutl 3.5.35", "etcdutl 3.5.16"], 7, "", own()),
            ("3.4.23", ["etcdctl 3.4.23", "etcdctl 3.4.23"], 0, "", own()),
            ("3.4.23", ["etcdctl 3.4.23", "etcdctl 3.4.23"], 7, "3.5.35", Builders::Etcdops),
            ("3.4.23", ["etcdctl 3.4.27", "etcdctl 3.4.23"], 7, "", helped()),
            ("3.6.16", ["etcdutl 3.6.16", ""], 0, "", helped()),
            ("3.6.16", ["etcdutl 3.6.16", "etcdctl 3.4.23"], 0, "", Builders::Etcdops),
            ("3.6.16", ["etcdctl 3.6.16", ""], 7, "3.6.4", Builders::Lent),
            ("3.6.16", ["", ""], 0, "3.5.35", Builders::Etcdops),
            ("3.6.16", ["", ""], 0, "", Builders::Etcdops),
            ("3.5.35", ["", ""], 7, "3.5.9", Builders::Etcdops),
            ("", ["etcdctl 3.4.23", "etcdctl 3.4.23"], 0, "", Builders::Etcdops),
        ] {
            let services = tools.map(|tool| host(etcd, tool));
            let members = [("a", Some(&services[0])), ("b", Some(&services[1]))];
            let chosen = Builders::choose(&members, &members, bump, || local.parse().ok());
            assert_eq!(chosen, wanted, "etcd {etcd}, {tools:?}, bump {bump}, {local} here");
        }
    }
}
