//! The effect of etcd's settings on its next start, host by host, and units that belong to another etcd.

use std::time::Duration;

use indexmap::IndexMap;

use super::problems::groups::without_details;
use super::{next_boot, settings_drift};
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::observed::{LastKnownState, Observed};
use crate::cluster::version::Version;
use crate::findings::problem::{Code, Problem, notice, warning};
use crate::findings::{Check, CheckResult, Gap, Outcome, Report};
use crate::host::misplaced::{Misplaced, PlacementCheck};
use crate::host::service::ServiceState;
use crate::host::settings::Doubt;
use crate::host::settings::next_start::{KnownCluster, StartFault, StartOutcome};
use crate::observe::query_hosts;
use crate::op::{self, CallError};
use crate::step::checks::next_start::known_cluster;
use crate::transport::Transport;

/// A host and its unit.
pub type UnitOnHost = (String, ServiceState);

/// Inspects the etcd units on these hosts, skipping hosts that fail or time out.
pub async fn ask(hosts: &[&Host], transport: &dyn Transport, timeout: Duration) -> Vec<UnitOnHost> {
    collect_units(query_hosts(hosts, op::InspectService, transport, Span(timeout)).await)
}

fn collect_units(responses: Vec<(String, Result<ServiceState, CallError>)>) -> Vec<UnitOnHost> {
    responses.into_iter().filter_map(|(host, service)| Some((host, service.ok()?))).collect()
}

/// Checks the configuration on each host.
pub fn check(cluster: &ClusterConfig, observed: &Observed, hosts: &[UnitOnHost]) -> Vec<CheckResult> {
    let units = own_units(cluster, observed, hosts);

    let mut found = Vec::new();
    for wrong in misplaced(cluster, observed, hosts) {
        let code = if wrong.stop_outside.is_some() { Code::MemberOutsideUnit } else { Code::InventoryMismatch };
        let problem = warning(code, &wrong.text, wrong.hint(&cluster.name));
        found.push(CheckResult::failed(vec![wrong.host.clone()], problem));
    }
    for (host, _) in hosts.iter().filter(|(host, _)| units.iter().all(|(own, _)| own != host)) {
        let gap = Outcome::NotChecked(Gap::Unavailable("the member does not run in its unit".to_owned()));
        found.push(CheckResult::of_host(Check::DataFiles, host, gap));
    }

    found.extend(results(Check::Configuration, observed, &units));
    for (host, service) in &units {
        if let Some(problem) = listens_elsewhere(host, service, observed) {
            found.push(CheckResult::failed(vec![host.clone()], problem));
        }
        if let Some(gap) = unread(service) {
            found.push(CheckResult::of_host(Check::Configuration, host, Outcome::NotChecked(gap)));
        }
    }

    found.extend(settings_drift::check(observed, &units));
    found.extend(next_boot::check(observed, &units));
    found.extend(before_upgrade(&units));
    found
}

/// The problems that `check` finds.
pub fn problems(cluster: &ClusterConfig, found: &[UnitOnHost], observed: &Observed) -> Vec<Problem> {
    Report { results: check(cluster, observed, found), ..Report::default() }.problems().cloned().collect()
}

fn misplaced(cluster: &ClusterConfig, observed: &Observed, hosts: &[UnitOnHost]) -> Vec<Misplaced> {
    let before = LastKnownState::default();
    let homes = PlacementCheck::new(cluster, observed, &before);
    let units = |name: &str| hosts.iter().find(|(host, _)| host == name).map(|(_, service)| service);
    cluster.hosts.iter().filter_map(|host| homes.find_misplaced(host, &units)).collect()
}

/// Skips hosts on which a different etcd was found, because their state says nothing about the member.
pub(super) fn own_units<'h>(
    cluster: &ClusterConfig,
    observed: &Observed,
    hosts: &'h [UnitOnHost],
) -> Vec<&'h UnitOnHost> {
    let misplaced = misplaced(cluster, observed, hosts);
    hosts.iter().filter(|(host, _)| misplaced.iter().all(|wrong| wrong.host != *host)).collect()
}

/// Why etcd's settings are not fully known. A setup such as a wrapper script never reveals them all.
fn unread(service: &ServiceState) -> Option<Gap> {
    let doubt = service.config.find_doubt_about_start().map(Doubt::to_string);
    let process = || service.process.read_error.as_ref().map(|_| "reading etcd's process needs root".to_owned());
    doubt.or_else(process).map(Gap::Unavailable)
}

/// What the next start on each host means for one check. Hosts with the same fault share a problem.
pub(super) fn results(check: Check, observed: &Observed, units: &[&UnitOnHost]) -> Vec<CheckResult> {
    let mut shared: IndexMap<(String, String), SharedFault<'_>> = IndexMap::new();
    let mut others = Vec::new();
    for (host, service) in units {
        // A new member has nothing to continue, and a stopped one is explained elsewhere.
        let runs = service.process.main_pid.is_some() || service.start_environment.running_data_dir.is_some();
        let is_abandoned = service.changes.fenced && observed.quorum_verified && observed.on_host(host).is_none();
        let matters = |fault: &StartFault| {
            (fault.check, fault.code) == (check, Code::NextStartUnsafe)
                && (runs || fault.outcome == StartOutcome::Forces && !is_abandoned)
        };

        let around = known_cluster(Some(observed), host);
        // Without the names of the other members, which differ from host to host.
        let alone = KnownCluster { others: Vec::new(), ..around.clone() };
        let faults = service.next_start(&around).faults.into_iter();
        let alone = service.next_start(&alone).faults;
        for (fault, alone) in faults.zip(alone).filter(|(fault, _)| matters(fault)) {
            let shared_text = without_details(&alone.to_string());
            let key = (shared_text.clone(), fault.remedy.clone());
            let group = shared.entry(key).or_insert(SharedFault { hosts: Vec::new(), fault, shared_text });
            group.hosts.push(host);
        }

        let gap = service.start_environment.needs.unchecked.iter().find(|(of, _)| *of == check && service.is_active());
        let outcome = gap.map_or(Outcome::Passed, |(_, gap)| Outcome::NotChecked(gap.clone()));
        others.push(CheckResult::of_host(check, host, outcome));
    }

    let failed = |shared: SharedFault<'_>| {
        let hosts = shared.hosts.iter().map(|host| (*host).to_owned()).collect();
        CheckResult { check, hosts, outcome: Outcome::Failed(shared.problem()) }
    };
    shared.into_values().map(failed).chain(others).collect()
}

/// A member that does not listen at the port that the others connect to. It still connects to them, so the cluster looks healthy.
fn listens_elsewhere(host: &str, service: &ServiceState, observed: &Observed) -> Option<Problem> {
    let setting = |key: &str| {
        let urls = service.config.value(key)?.split(',');
        Some(urls.map(|url| url.trim().trim_end_matches('/')).collect::<Vec<&str>>())
    };
    let member = observed.on_host(host)?.member.as_ref();
    let listed = &member.filter(|member| member.has_started())?.peer_urls;
    let listens = setting("listen-peer-urls")?;
    let own = setting("initial-advertise-peer-urls")?;
    let is_known = |url: &String| own.contains(&url.trim_end_matches('/'));
    let is_served_by = |url: &String| listens.iter().any(|own| port(own) == port(url));
    if service.process.main_pid.is_none() || listed.iter().any(|url| is_known(url) || is_served_by(url)) {
        return None;
    }
    Some(warning(
        Code::PeerUrlWrong,
        format!(
            "{host} listens for peers at {}, but its peer URL is {}. It cannot receive a snapshot, and two such members cannot elect a leader.",
            listens.join(", "),
            listed.join(", ")
        ),
        etcdops("update-member").args([host, "--peer-url", own.first()?]),
    ))
}

fn port(url: &str) -> Option<&str> {
    url.rsplit_once(':').map(|(_, port)| port)
}

/// One fault, and all hosts that have it.
struct SharedFault<'a> {
    hosts: Vec<&'a str>,
    fault: StartFault,
    /// Without the names of other members.
    shared_text: String,
}

impl SharedFault<'_> {
    fn problem(self) -> Problem {
        let hosts = and_list(&self.hosts);
        let text = match self.hosts.len() {
            1 => self.fault.to_string(),
            _ => self.shared_text,
        };
        warning(
            Code::NextStartUnsafe,
            format!("Restarting etcd on {hosts} is unsafe: {text}."),
            Hint::repair(format!("On {hosts}: {}", self.fault.remedy)),
        )
    }
}

/// Members whose log 3.6 would refuse.
fn before_upgrade(found: &[&UnitOnHost]) -> Option<CheckResult> {
    // A member of 3.6 has such requests for a while after its upgrade.
    let old = |(_, service): &&&UnitOnHost| service.software.version.is_some_and(Version::has_v2_api);
    let left =
        |(host, service): &&UnitOnHost| Some((host.clone(), service.start_environment.v2_before_upgrade.clone()?));
    let (hosts, requests): (Vec<String>, Vec<String>) = found.iter().filter(old).filter_map(left).unzip();
    let request = requests.first()?;
    let problem = notice(
        Code::V2RequestsInWal,
        format!(
            "etcd 3.6 would not start on {}. The WAL has v2 API requests ({request}) after the last raft snapshot.",
            and_list(&hosts)
        ),
        Hint::text("`")
            + etcdops("upgrade").args(["--to", "3.6"])
            + "` avoids this by writing a new raft snapshot first.",
    );
    Some(CheckResult::failed(hosts, problem))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::inventory::ClusterEntry;
    use crate::cluster::member::Member;
    use crate::cluster::observed::MemberState;
    use crate::host::service::ProcessState;
    use crate::host::settings::{ConfigState, Setting, SettingFrom};
    use crate::observe::sample;

    fn running(config: ConfigState) -> ServiceState {
        ServiceState {
            process: ProcessState { main_pid: Some(7), ..ProcessState::default() },
            settings: config.settings.clone(),
            config: config.into(),
            ..ServiceState::default()
        }
    }

    fn reported(hosts: &[&str], config: &ConfigState) -> Vec<(String, String)> {
        let member = |number: u64| MemberState {
            member: Some(sample::member(number)),
            host: Some(format!("etcd-{number}")),
            ..MemberState::unreachable("")
        };
        let observed =
            Observed { member_list_known: true, members: (1..=3).map(member).collect(), ..Observed::default() };
        let found: Vec<UnitOnHost> = hosts.iter().map(|host| ((*host).to_owned(), running(config.clone()))).collect();
        let problems = problems(&ClusterEntry::empty("lab").config, &found, &observed).into_iter();
        problems.map(|problem| (problem.text, problem.hint.to_string())).collect()
    }

    #[test]
    fn one_fault_in_the_settings_of_several_hosts_is_one_line() {
        let why_not_restorable =
            ConfigState { exists: true, missing_files: vec!["/etc/etcd.env".to_owned()], ..ConfigState::default() };
        let both = reported(&["etcd-1", "etcd-2"], &why_not_restorable);
        assert_eq!(both.len(), 1, "{both:?}");
        assert!(
            both[0].0.starts_with("Restarting etcd on etcd-1 and etcd-2 is unsafe: /etc/etcd.env is missing"),
            "{both:?}"
        );
        assert_eq!(both[0].1, "On etcd-1 and etcd-2: put /etc/etcd.env back");
    }

    /// Each start would remove the other members.
    #[test]
    fn a_forced_start_on_several_hosts_is_one_line_and_on_one_host_names_the_others() {
        let force = Setting { value: "true".to_owned(), from: SettingFrom::Flag };
        let forced =
            ConfigState { settings: [("force-new-cluster".to_owned(), force)].into(), ..ConfigState::default() };
        let one = reported(&["etcd-1"], &forced);
        assert!(one[0].0.contains("puts etcd-2 and etcd-3 out"), "{one:?}");
        let all = reported(&["etcd-1", "etcd-2", "etcd-3"], &forced);
        assert_eq!(all.len(), 1, "{all:?}");
        assert!(all[0].0.contains("every other member out"), "{all:?}");
    }

    #[test]
    fn a_member_that_listens_at_another_port_than_it_is_known_at_is_reported() {
        let listens = |listen: &str, own: &str| {
            let set = |key: &str, value: &str| {
                let (value, from) = (value.to_owned(), SettingFrom::Flag);
                (key.to_owned(), Setting { value, from })
            };
            let config = ConfigState {
                settings: [set("listen-peer-urls", listen), set("initial-advertise-peer-urls", own)].into(),
                ..ConfigState::default()
            };
            reported(&["etcd-2"], &config)
        };
        let moved = listens("http://0.0.0.0:2390", "http://etcd-2:2390");
        assert_eq!(moved[0].1, "etcdops update-member etcd-2 --peer-url http://etcd-2:2390");
        assert_eq!(listens("http://0.0.0.0:2380", "http://10.0.0.2:2380"), []);
        // The port of a container is another one outside.
        assert_eq!(listens("http://0.0.0.0:12380", "http://etcd-2:2380/"), []);
    }

    /// That it listens elsewhere would be a false conclusion, and the advised peer URL that of another cluster.
    #[test]
    fn nothing_is_concluded_from_the_unit_of_another_cluster() {
        let member = Member {
            peer_urls: vec!["http://etcd-1:2480".to_owned()],
            client_urls: vec!["http://etcd-1:2479".to_owned()],
            ..sample::member(1)
        };
        let state =
            MemberState { member: Some(member), host: Some("etcd-1".to_owned()), ..MemberState::unreachable("") };
        let observed = Observed { members: vec![state], ..Observed::default() };
        let set = |key: &str, value: &str| {
            let (value, from) = (value.to_owned(), SettingFrom::Flag);
            (key.to_owned(), Setting { value, from })
        };
        let urls =
            [set("listen-peer-urls", "http://0.0.0.0:2380"), set("initial-advertise-peer-urls", "http://etcd-1:2380")];
        let config = ConfigState { settings: urls.clone().into(), ..ConfigState::default() };
        let mut other = ServiceState { settings: urls.into(), ..running(config) };
        other.network.ports_open = vec![2379, 2380];
        let cluster = ClusterConfig { hosts: vec![Host::named("etcd-1")], ..ClusterEntry::empty("events").config };
        let found = problems(&cluster, &[("etcd-1".to_owned(), other)], &observed);
        let texts: Vec<&str> = found.iter().map(|problem| problem.text.as_str()).collect();
        assert!(
            matches!(texts[..], [one] if one.starts_with("the unit `etcd` on etcd-1 has port 2379, 2380")),
            "{texts:?}"
        );
    }
}
