//! The effect of etcd's settings on its next start, host by host, and units that belong to another etcd.

use std::time::Duration;

use super::problems::and_list;
use super::problems::groups::without_details;
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::observed::{Observed, Remembered};
use crate::cluster::version::Version;
use crate::findings::problem::{Code, Problem, notice, warning};
use crate::findings::{Check, CheckResult, Gap, Outcome, Report};
use crate::host::misplaced::{Homes, Misplaced};
use crate::host::service::ServiceSeen;
use crate::host::settings::next_start::{KnownCluster, StartOutcome, StartTrouble};
use crate::observe::ask_hosts;
use crate::op::{self, CallError};
use crate::step::checks::next_start::around;
use crate::transport::Transport;

/// A host and its unit.
pub type UnitOnHost = (String, ServiceSeen);

/// The units of these hosts, as far as they answer within the bound.
pub async fn ask(hosts: &[&Host], transport: &dyn Transport, bound: Duration) -> Vec<UnitOnHost> {
    answered(ask_hosts(hosts, op::InspectService, transport, Span(bound)).await)
}

fn answered(answers: Vec<(String, Result<ServiceSeen, CallError>)>) -> Vec<UnitOnHost> {
    answers.into_iter().filter_map(|(host, service)| Some((host, service.ok()?))).collect()
}

/// Checks the configuration on each host.
pub fn check(cluster: &ClusterConfig, observed: &Observed, hosts: &[UnitOnHost]) -> Vec<CheckResult> {
    let read = |(host, service): &UnitOnHost| {
        let unread = service.unreadable.clone().map(Gap::Failed);
        CheckResult::of_host(Check::Configuration, host, unread.map_or(Outcome::Passed, Outcome::NotChecked))
    };
    failures(cluster, hosts, observed).into_iter().chain(hosts.iter().map(read)).collect()
}

/// Members whose next start would differ from how they run now, with the file and line that causes it. Hosts with the same trouble share a
/// problem. What is seen on a host that leads to another etcd is not about its member.
fn failures(cluster: &ClusterConfig, found: &[UnitOnHost], observed: &Observed) -> Vec<CheckResult> {
    let before = Remembered::default();
    let homes = Homes::new(cluster, observed, &before);
    let units = |name: &str| found.iter().find(|(host, _)| host == name).map(|(_, service)| service);
    let misplaced: Vec<Misplaced> = cluster.hosts.iter().filter_map(|host| homes.misplaced(host, &units)).collect();
    let is_right = |(host, _): &&UnitOnHost| misplaced.iter().all(|wrong| wrong.host != *host);
    let found: Vec<&UnitOnHost> = found.iter().filter(is_right).collect();
    let mut all: Vec<SharedTrouble<'_>> = Vec::new();
    for (host, service) in &found {
        // A new member has nothing to continue, and a stopped one is explained elsewhere.
        let runs = service.main_pid.is_some();
        let matters = |trouble: &StartTrouble| runs || trouble.outcome == StartOutcome::Forces;
        let around = around(Some(observed), host);
        // Without the names of the other members, which differ from host to host.
        let alone = KnownCluster { others: Vec::new(), ..around.clone() };
        let troubles = service.next_start(&around).troubles.into_iter();
        let alone = service.next_start(&alone).troubles;
        for (trouble, alone) in troubles.zip(alone).filter(|(trouble, _)| matters(trouble)) {
            let shared_text = without_details(&alone.to_string());
            match all.iter_mut().find(|known| known.shared_text == shared_text) {
                Some(known) => known.hosts.push(host),
                None => all.push(SharedTrouble { hosts: vec![host], trouble, shared_text }),
            }
        }
    }
    let troubles = all.into_iter().map(|shared| {
        let hosts = shared.hosts.iter().map(|host| (*host).to_owned()).collect();
        CheckResult::failed(hosts, shared.problem())
    });
    let moved = found.iter().filter_map(|(host, service)| {
        Some(CheckResult::failed(vec![host.clone()], listens_elsewhere(host, service, observed)?))
    });
    let misplaced = misplaced.iter().map(|wrong| {
        let problem = warning(Code::InventoryMismatch, &wrong.text, wrong.hint(&cluster.name));
        CheckResult::failed(vec![wrong.host.clone()], problem)
    });
    misplaced.chain(troubles).chain(moved).chain(before_upgrade(&found)).collect()
}

/// The problems that `check` finds.
pub fn problems(cluster: &ClusterConfig, found: &[UnitOnHost], observed: &Observed) -> Vec<Problem> {
    Report { results: failures(cluster, found, observed), ..Report::default() }.problems().cloned().collect()
}

/// A member that does not listen at the port that the others connect to. It still connects to them, so the cluster looks healthy.
fn listens_elsewhere(host: &str, service: &ServiceSeen, observed: &Observed) -> Option<Problem> {
    let setting = |key: &str| {
        let urls = service.config.value(key)?.split(',');
        Some(urls.map(|url| url.trim().trim_end_matches('/')).collect::<Vec<&str>>())
    };
    let member = observed.on_host(host)?.member.as_ref();
    let listed = &member.filter(|member| member.started())?.peer_urls;
    let (listens, own) = (setting("listen-peer-urls")?, setting("initial-advertise-peer-urls")?);
    let is_known = |url: &String| own.contains(&url.trim_end_matches('/'));
    let is_served_by = |url: &String| listens.iter().any(|own| port(own) == port(url));
    if service.main_pid.is_none() || listed.iter().any(|url| is_known(url) || is_served_by(url)) {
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

/// One trouble, and all hosts that have it.
struct SharedTrouble<'a> {
    hosts: Vec<&'a str>,
    trouble: StartTrouble,
    /// Without the names of other members.
    shared_text: String,
}

impl SharedTrouble<'_> {
    fn problem(self) -> Problem {
        let hosts = and_list(&self.hosts);
        let text = match self.hosts.len() {
            1 => self.trouble.to_string(),
            _ => self.shared_text,
        };
        warning(
            Code::NextStartUnsafe,
            format!("Restarting etcd on {hosts} is unsafe: {text}."),
            format!("On {hosts}: {}", self.trouble.remedy),
        )
    }
}

/// Members whose log 3.6 would refuse.
fn before_upgrade(found: &[&UnitOnHost]) -> Option<CheckResult> {
    // A member of 3.6 has such requests for a while after its upgrade.
    let old = |(_, service): &&&UnitOnHost| service.version.is_some_and(Version::has_v2_api);
    let left = |(host, service): &&UnitOnHost| Some((host.clone(), service.ground.v2_before_upgrade.clone()?));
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
    use crate::cluster::observed::MemberSeen;
    use crate::host::settings::{ConfigSeen, Setting, SettingFrom};
    use crate::observe::sample;

    fn running(config: ConfigSeen) -> ServiceSeen {
        ServiceSeen { main_pid: Some(7), config: config.into(), ..ServiceSeen::default() }
    }

    fn reported(hosts: &[&str], config: &ConfigSeen) -> Vec<(String, String)> {
        let member = |number: u64| MemberSeen {
            member: Some(sample::member(number)),
            host: Some(format!("etcd-{number}")),
            ..MemberSeen::without_answer("")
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
            ConfigSeen { exists: true, lacks: vec!["/etc/etcd.env".to_owned()], ..ConfigSeen::default() };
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
        let forced = ConfigSeen { settings: [("force-new-cluster".to_owned(), force)].into(), ..ConfigSeen::default() };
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
            let config = ConfigSeen {
                settings: [set("listen-peer-urls", listen), set("initial-advertise-peer-urls", own)].into(),
                ..ConfigSeen::default()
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
        let seen =
            MemberSeen { member: Some(member), host: Some("etcd-1".to_owned()), ..MemberSeen::without_answer("") };
        let observed = Observed { members: vec![seen], ..Observed::default() };
        let set = |key: &str, value: &str| {
            let (value, from) = (value.to_owned(), SettingFrom::Flag);
            (key.to_owned(), Setting { value, from })
        };
        let urls =
            [set("listen-peer-urls", "http://0.0.0.0:2380"), set("initial-advertise-peer-urls", "http://etcd-1:2380")];
        let config = ConfigSeen { settings: urls.clone().into(), ..ConfigSeen::default() };
        let other = ServiceSeen { settings: urls.into(), ports_open: vec![2379, 2380], ..running(config) };
        let cluster = ClusterConfig { hosts: vec![Host::named("etcd-1")], ..ClusterEntry::empty("events").config };
        let found = problems(&cluster, &[("etcd-1".to_owned(), other)], &observed);
        let texts: Vec<&str> = found.iter().map(|problem| problem.text.as_str()).collect();
        assert!(
            matches!(texts[..], [one] if one.starts_with("the unit `etcd` on etcd-1 has port 2379, 2380")),
            "{texts:?}"
        );
    }
}
