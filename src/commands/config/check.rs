//! The faults of the configuration: in the files of this machine, then on every host.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use jiff::Timestamp;

use super::findings::{CheckVerdict, Finding, finding, print};
use super::lines::WrittenHosts;
use super::{backups, hidden, peers, runbooks};
use crate::base::duration::Span;
use crate::base::files::{FileError, read_private_bytes, read_private_secret};
use crate::base::hint::etcdops;
use crate::base::humanize::format_count;
use crate::base::join::join_all;
use crate::base::sort::StableSort;
use crate::cluster::host::{ClusterConfig, Host, Shell, TlsFiles, is_host_location};
use crate::cluster::key_places::list_local_keys;
use crate::cluster::observed::{CauseKind, LastKnownState, MemberHealth, Observed, Symptom};
use crate::cluster::tls;
use crate::host::misplaced::{Mismatch, PlacementCheck};
use crate::host::service::{Absence, ServiceState, WrongClock};
use crate::observe::{self, Depth};
use crate::op::{self, CallError, Query};
use crate::procedures::health::examine::{Request, examine};
use crate::procedures::health::spares;
use crate::procedures::health::verdict::is_unlisted_and_up;
use crate::session::bastion::dirs;
use crate::session::settings::{PasswordSource, Settings};
use crate::session::{Context, Exit, Failure};
use crate::step::checks::next_start::known_cluster;
use crate::step::explain::fill_member_hint;
use crate::transport::{Transport, query_host};

pub(super) async fn run(context: &Context) -> Result<Exit, Failure> {
    let settings = context.settings().await?;
    let mut found = check_local_files(&settings, context.now());
    found.extend(runbooks::findings(&settings));
    match context.connect(&settings).await {
        Ok(transport) => {
            let checked = check_hosts(&settings.cluster, &transport, settings.query_timeout()).await;
            found.extend(checked.found);
            found.extend(backups::access(&settings, &checked.observed, &transport).await);
        }
        // A file that is wrong has been reported already.
        Err(_) if found.iter().any(|one| one.verdict == CheckVerdict::Wrong) => {}
        Err(failure) => found.push(finding("here", "connect", CheckVerdict::Wrong, failure.one_line())),
    }
    // A renewal does not help against a wrong clock.
    let is_own_error =
        |one: &Finding, what: &str| one.place == "here" && one.what == what && one.verdict == CheckVerdict::Wrong;
    if found.iter().any(|one| is_own_error(one, "clock")) {
        found.retain(|one| !is_own_error(one, "certificates"));
    }

    found.extend(backups::copies(&settings.cluster).await);
    let written = WrittenHosts::read(settings.file.as_ref(), &settings.cluster.name);
    for one in &mut found {
        if let Some(completed) = one.line.as_ref().and_then(|line| written.completed(line)) {
            one.line = Some(completed);
            one.replaces = true;
        }
    }
    print(&context.ui, &settings, &found);
    let is_wrong = found.iter().any(|one| one.verdict == CheckVerdict::Wrong);
    Ok(if is_wrong { Exit::Usage } else { Exit::Done })
}

/// The checks on this machine.
fn check_local_files(settings: &Settings, now: Timestamp) -> Vec<Finding> {
    let cluster = &settings.cluster;
    let mut found = Vec::new();
    if let Some(file) = &settings.file {
        found.push(finding("here", "inventory", CheckVerdict::Ok, file));
    }

    let mut sets = vec![&cluster.tls];
    sets.extend(cluster.hosts.iter().filter_map(|host| host.tls.as_ref()));
    for files in sets {
        match tls::read(files) {
            Ok(material) if material.cas.is_empty() && material.identity.is_none() => {}
            Ok(material) => {
                found.push(check_client_certificate(&material, now));
                for warning in material.warnings {
                    found.push(finding("here", "certificates", CheckVerdict::Warning, warning));
                }
            }
            Err(error) => found.push(finding("here", "certificates", CheckVerdict::Wrong, error.to_string())),
        }
    }

    if let PasswordSource::File(path, _) = &settings.password {
        found.push(match read_private_secret(path) {
            Ok(_) => finding("here", "password", CheckVerdict::Ok, path.display().to_string()),
            Err(error) => finding("here", "password", CheckVerdict::Wrong, error.to_string()),
        });
    }
    found.extend(check_ca_keys(&cluster.tls));
    found.extend(backups::encryption(&cluster.backups.encrypt));
    found.extend(backups::file_encryption(&cluster.backups));

    let configs: BTreeSet<&Path> = cluster.hosts.iter().filter_map(ssh_config).collect();
    for path in configs {
        if let Err(error) = fs::File::open(path) {
            let text = format!("cannot read {}: {error}", path.display());
            found.push(finding("here", "ssh configuration", CheckVerdict::Wrong, text));
        }
    }
    found
}

/// The CA keys that other users can read. A key that this account cannot read is no fault.
fn check_ca_keys(tls: &TlsFiles) -> Vec<Finding> {
    let mut places: BTreeSet<String> = list_local_keys(tls, Some(&dirs::ca_keys())).into_iter().collect();
    places.extend(tls.ca_key.clone().filter(|key| !is_host_location(key)));

    let errors = places.iter().filter_map(|place| read_private_bytes(Path::new(place)).err());
    let exposed = errors.filter(|error| matches!(error, FileError::InsecurePermissions { .. }));
    exposed.map(|error| finding("here", "CA key", CheckVerdict::Wrong, error.to_string())).collect()
}

fn check_client_certificate(material: &tls::TlsMaterial, now: Timestamp) -> Finding {
    let own = material.own_certificate();
    // A certificate that is not valid yet needs the correct time, not a renewal.
    let has_expired = own.as_ref().is_some_and(|own| own.not_after < now);
    let renew = etcdops("certs renew").arg("--client");
    let remedy = if has_expired { format!("; renew it: {renew}") } else { String::new() };
    let expired_ca = material.own_limiting_ca().filter(|ca| ca.not_after < now);
    let expired_ca = expired_ca.map(|ca| format!("has an expired CA, `{}`", ca.subject.escape_debug()));
    if let Some(reason) = own.and_then(|own| own.validity_error(now)).or(expired_ca) {
        return finding(
            "here",
            "certificates",
            CheckVerdict::Wrong,
            format!("the client certificate {reason}{remedy}"),
        );
    }

    let trusted = format_count(material.cas.len() as u64, "trusted CA", "trusted CAs");
    let identity = if material.identity.is_some() { ", client certificate and key" } else { "" };
    finding("here", "certificates", CheckVerdict::Ok, format!("{trusted}{identity}"))
}

fn ssh_config(host: &Host) -> Option<&Path> {
    match &host.shell {
        Shell::Ssh { config, .. } => config.as_deref(),
        Shell::Local | Shell::Pod => None,
    }
}

struct CheckedHosts {
    found: Vec<Finding>,
    observed: Observed,
}

/// Checks all hosts in parallel, and every endpoint.
async fn check_hosts(cluster: &ClusterConfig, transport: &dyn Transport, timeout: Span) -> CheckedHosts {
    let examined = examine(cluster, transport, Request::new(timeout, Depth::Brief)).await;
    let hosts = join_all(cluster.hosts.iter().zip(&examined.hosts).map(async |(host, (_, inspected))| {
        if host.shell == Shell::Pod {
            return Err(check_pod_access(host, transport, timeout).await);
        }
        if !transport.can_reach_hosts() {
            return Err(finding(&host.name, "shell", CheckVerdict::Warning, "not checked because of --no-ssh"));
        }
        if let Ok(service) = inspected {
            return Ok(Box::new(service.clone()));
        }

        // The examination does not wait for a spare host or for that of an unreachable member, and keeps no error.
        let observation = observe::execute_query(&Query::service(&host.name), cluster, transport, timeout).await;
        observation.read::<ServiceState>().cloned().map(Box::new).map_err(|error| no_shell(host, error))
    }));
    let hosts = hosts.await;
    let observed = examined.evidence.observed.clone();

    let mut found = Vec::new();
    let mut services = Vec::new();
    let mut skipped = Vec::new();
    for (host, service_state) in cluster.hosts.iter().zip(hosts) {
        if peers::is_balancer(cluster, &observed, host) {
            found.push(finding(&host.name, "endpoint", CheckVerdict::Ok, "a load balancer or proxy, not a host"));
            services.push(None);
            continue;
        }
        match &service_state {
            Ok(service) => found.extend(check_service(host, service, observed.is_new_on(&host.name))),
            Err(reason) => {
                if reason.verdict == CheckVerdict::Warning && host.peer_url.is_none() {
                    skipped.push(&host.name);
                }
                found.push(reason.clone());
            }
        }
        services.push(service_state.ok());
    }

    for (host, service) in cluster.hosts.iter().zip(&services) {
        let around = known_cluster(Some(&observed), &host.name);
        let Some(service) = service else { continue };
        for fault in service.next_start(&around).faults {
            let text = format!("{fault}; {}", fault.remedy);
            found.push(finding(&host.name, "next start", CheckVerdict::Warning, text));
        }
    }

    for (host, service) in cluster.hosts.iter().zip(&services) {
        if let Some(problem) =
            service.as_deref().and_then(|service| spares::check_version(&observed, &host.name, service))
        {
            found.push(finding(
                &host.name,
                "version",
                CheckVerdict::Warning,
                format!("{} {}", problem.text, problem.hint),
            ));
        }
    }

    let wrong = misplaced(cluster, &observed, &services);
    // What was seen of another service says nothing about the member.
    let is_other = |host: &str| wrong.iter().any(|one| one.place == host && one.what == "unit" && one.line.is_some());
    found.retain(|one| one.what == "shell" || !is_other(&one.place));
    found.extend(wrong);

    // A host that was not checked may have its peer URL in its own settings.
    let missing_lines = peers::missing_lines(cluster, &observed, &services);
    found.extend(missing_lines.into_iter().filter(|one| !skipped.contains(&&one.place)));

    let inspected = cluster.hosts.iter().zip(&services);
    let clocks = WrongClock::find_on_hosts(
        inspected.filter_map(|(host, service)| Some((host.name.as_str(), service.as_deref()?))),
    );
    found.extend(clocks.iter().flat_map(report_clock));

    for state in &observed.members {
        let place = state.host.as_ref().unwrap_or(&state.endpoint);
        let is_tls_error = state.cause.as_ref().is_some_and(|cause| cause.kind == CauseKind::Tls);
        if is_tls_error && clocks.iter().any(|clock| clock.breaks_tls_with(place)) {
            found.push(finding(place, "etcd", CheckVerdict::Warning, "not checked: a wrong clock makes TLS fail"));
            continue;
        }

        found.push(match (state.standing, &state.cause) {
            (MemberHealth::Healthy, _) => finding(place, "etcd", CheckVerdict::Ok, &state.endpoint),
            (_, Some(cause)) if is_unlisted_and_up(cluster, state) => {
                finding(place, "etcd", CheckVerdict::Warning, format!("running, but unreachable: {}", cause.message))
            }
            (_, Some(cause)) => finding(place, "etcd", CheckVerdict::Wrong, &cause.message),
            (MemberHealth::Unhealthy, None) => finding(place, "etcd", CheckVerdict::Warning, "reachable but unhealthy"),
            (MemberHealth::Unreachable, None) => finding(place, "etcd", CheckVerdict::Wrong, "unreachable"),
        });
    }

    found.extend(hidden::findings(&examined));
    found.stable_sort_by_key(|one| {
        let host = cluster.hosts.iter().position(|host| host.name == one.place);
        host.unwrap_or(usize::MAX)
    });
    CheckedHosts { found, observed }
}

fn report_clock(clock: &WrongClock) -> Vec<Finding> {
    let verdict = if clock.breaks_tls { CheckVerdict::Wrong } else { CheckVerdict::Warning };
    let mut places = clock.hosts();
    if places.is_empty() {
        places.push("here".to_owned());
    }
    places.iter().map(|place| finding(place, "clock", verdict, clock.describe())).collect()
}

async fn check_pod_access(pod: &Host, transport: &dyn Transport, timeout: Span) -> Finding {
    let (log, marker) = tokio::join!(
        query_host(&pod.name, op::Log { since: None, lines: 1, contains: None }, transport, timeout),
        query_host(&pod.name, op::ReadMarker, transport, timeout)
    );
    match log.and(marker) {
        Ok(_) => finding(&pod.name, "kubectl", CheckVerdict::Ok, "the log and the Lease are readable"),
        Err(error) => Finding { what: "kubectl", ..no_shell(pod, &error) },
    }
}

/// Hosts whose ssh or unit leads to another etcd.
fn misplaced(cluster: &ClusterConfig, observed: &Observed, services: &[Option<Box<ServiceState>>]) -> Vec<Finding> {
    let before = LastKnownState::default();
    let homes = PlacementCheck::new(cluster, observed, &before);
    let units = |name: &str| {
        let at = cluster.hosts.iter().position(|host| host.name == name)?;
        services[at].as_deref()
    };
    let found = cluster.hosts.iter().filter_map(|host| homes.find_misplaced(host, &units));
    let findings = found.map(|found| {
        if found.line.is_empty() {
            let text = format!("{}. {}", found.text, found.format_inline_hint(&cluster.name, ". "));
            return finding(&found.host, "unit", CheckVerdict::Wrong, text);
        }
        let what = if found.wrong == Mismatch::Ssh { "ssh" } else { "unit" };
        let text = format!("{}; correct its line in the inventory", found.text);
        Finding { line: Some(found.line), ..finding(&found.host, what, CheckVerdict::Wrong, text) }
    });
    findings.collect()
}

fn no_shell(host: &Host, error: &CallError) -> Finding {
    if error.symptom == Some(Symptom::LoginNotNeeded) {
        let text = "not checked: this spare host would prompt. Add --spares";
        return finding(&host.name, "shell", CheckVerdict::Warning, text);
    }

    // A hint must not name this command itself.
    let hint = error.remedy().map_or_else(String::new, |hint| format!("; {hint}"));
    finding(&host.name, "shell", CheckVerdict::Wrong, format!("{}{hint}", error.message))
}

/// `is_new`: etcd has never had a member there, and must not run before `add-member` starts it.
fn check_service(host: &Host, service: &ServiceState, is_new: bool) -> Vec<Finding> {
    let name = &host.name;
    let mut found = Vec::new();
    if host.shell != Shell::Local {
        found.push(finding(name, "shell", CheckVerdict::Ok, "SSH and sudo work"));
    }
    found.extend(service.software.unmet_requirements.iter().map(|unmet| {
        let verdict = if unmet.requirement.is_essential() { CheckVerdict::Wrong } else { CheckVerdict::Warning };
        finding(name, "tools", verdict, format!("{}; install {}", unmet.error, unmet.requirement.name))
    }));

    if let Some(reason) = service.masked_unit_error() {
        found.push(finding(name, "unit", CheckVerdict::Wrong, reason));
        return found;
    }
    if !service.unit.exists {
        found.push(finding(name, "unit", CheckVerdict::Wrong, missing_etcd(host, service, is_new)));
        return found;
    }

    let state = format!("{} is {}", host.service.unit, service.unit.active);
    let verdict = if service.is_active() || is_new { CheckVerdict::Ok } else { CheckVerdict::Warning };
    found.push(finding(name, "unit", verdict, state));
    if let Some(text) = &service.unreadable {
        found.push(finding(name, "unit", CheckVerdict::Warning, text));
    }
    if !is_new {
        found.push(check_data_dir(host, service));
    }
    found
}

/// Why the host has no etcd, and the remedy.
fn missing_etcd(host: &Host, service: &ServiceState, is_new: bool) -> String {
    let name = &host.name;
    if let Some(reason) = host.service.container().and_then(|_| service.missing_unit_error()) {
        return reason;
    }
    let unnamed = format!("unit `{}` not found; set `service: {{unit: NAME}}` in the inventory", host.service.unit);
    match service.find_absence() {
        Some(Absence::Reset) if is_new => format!("{}; to add it: kubeadm join --control-plane", Absence::Reset.text()),
        Some(Absence::NotInstalled) if !is_new => {
            format!("{unnamed}. If the host was rebuilt: {}", etcdops("remove-member").arg(name))
        }
        Some(absence @ (Absence::Reset | Absence::ManifestMissing)) => {
            let hint = fill_member_hint(&absence.hint(), name, name);
            let lines: Vec<String> =
                hint.lines().map(|line| line.to_string().trim_end_matches(['.', ' ']).to_owned()).collect();
            format!("{}; {}", absence.text(), lines.join(". "))
        }
        _ => unnamed,
    }
}

fn check_data_dir(host: &Host, service: &ServiceState) -> Finding {
    let tell = |verdict, text: String| finding(&host.name, "data directory", verdict, text);
    if let Some(doubt) = service
        .data_dir_doubt()
        .filter(|_| service.storage.data_dir.is_some() || service.config.unmapped_data.is_some())
    {
        return tell(CheckVerdict::Warning, format!("{}; {}", doubt.message, doubt.remedy));
    }
    match (&host.data_dir, &service.storage.data_dir) {
        (Some(listed), Some(used)) if used != listed && service.storage.data_dir_link.as_ref() != Some(listed) => tell(
            CheckVerdict::Wrong,
            format!("etcd uses {used}, but the inventory says {listed}; correct or remove `data_dir`"),
        ),
        (_, Some(used)) if service.storage.data_dir_exists => tell(CheckVerdict::Ok, used.clone()),
        (_, Some(used)) => tell(CheckVerdict::Warning, format!("{used} does not exist")),
        (Some(listed), None) => {
            tell(CheckVerdict::Warning, format!("cannot verify {listed}: the unit sets no data directory"))
        }
        (None, None) => tell(CheckVerdict::Warning, "not set in the unit; set `data_dir` in the inventory".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::clock;
    use crate::cluster::inventory::ClusterEntry;
    use crate::host::service::identity::{Server, ServiceName};
    use crate::host::service::{ActiveState, StorageState, UnitState};
    use crate::host::settings::{Setting, SettingFrom};
    use crate::op::{Call, CallTarget, Fault, HostResponse, Reply};
    use crate::transport::FutureReply;
    use std::collections::BTreeMap;
    use std::pin::Pin;
    use std::time::Duration;

    /// A mock that returns each host's service state. etcd never responds.
    struct Stage(BTreeMap<&'static str, Result<ServiceState, CallError>>);

    impl Transport for Stage {
        fn perform<'a>(&'a self, call: &'a Call, _watch: &'a dyn crate::op::ProgressSink) -> FutureReply<'a> {
            let reply = match &call.to {
                CallTarget::Host { host, .. } => {
                    self.0[host.as_str()].clone().map(|service| Reply::Host(HostResponse::Service(Box::new(service))))
                }
                _ => Err(CallError::new(Fault::Connect, "ask", "etcd", "connection refused")),
            };
            Box::pin(async move { reply })
        }

        fn now(&self) -> jiff::Timestamp {
            clock::now()
        }

        fn pause<'a>(&'a self, _how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
            Box::pin(async {})
        }
    }

    fn cluster(hosts: &[&str]) -> ClusterConfig {
        let mut config = ClusterEntry::empty("c").config;
        config.hosts = hosts.iter().map(|name| Host::named(name)).collect();
        config.endpoints = vec!["http://127.0.0.1:1".into()];
        config
    }

    fn running() -> ServiceState {
        ServiceState {
            unit: UnitState { exists: true, active: ActiveState::Active, ..UnitState::default() },
            storage: StorageState {
                data_dir: Some("/var/lib/etcd".into()),
                data_dir_exists: true,
                ..StorageState::default()
            },
            ..ServiceState::default()
        }
    }

    #[tokio::test]
    async fn ssh_lines_that_lead_to_another_member_are_reported_with_the_lines_to_correct() {
        let member = |name: &str| {
            let peer = Setting { value: format!("http://{name}:2380"), from: SettingFrom::Flag };
            let settings = BTreeMap::from([("initial-advertise-peer-urls".to_owned(), peer)]);
            Ok(ServiceState { settings, ..running() })
        };
        let config = cluster(&["etcd-1", "etcd-2", "etcd-3"]);
        let leads = [("etcd-1", member("etcd-1")), ("etcd-2", member("etcd-3")), ("etcd-3", member("etcd-2"))];
        let found = check_hosts(&config, &Stage(BTreeMap::from(leads)), Span::seconds(2)).await.found;
        let wrong = found.iter().filter(|one| one.what == "ssh" && one.verdict == CheckVerdict::Wrong);
        let lines: Vec<&str> = wrong.filter_map(|one| one.line.as_deref()).collect();
        assert_eq!(lines, ["etcd-2: {ssh: etcd-3}", "etcd-3: {ssh: etcd-2}"], "{found:#?}");
    }

    #[tokio::test]
    async fn a_unit_of_another_cluster_is_wrong_and_the_right_one_is_named() {
        let urls = Setting { value: "http://etcd-1:2379".to_owned(), from: SettingFrom::Flag };
        let mut main = running();
        main.settings = BTreeMap::from([("advertise-client-urls".to_owned(), urls)]);
        main.process.main_pid = Some(7);
        main.network.ports_open = vec![2379, 2380];
        main.identity.servers = vec![Server {
            listens: vec![([0, 0, 0, 0], 2479).into()],
            service: Some(ServiceName::Unit("etcd-events".to_owned())),
            ..Server::default()
        }];
        let mut events = cluster(&["etcd-1"]);
        events.hosts[0].client_url = Some("http://etcd-1:2479".to_owned());
        let found = check_hosts(&events, &Stage(BTreeMap::from([("etcd-1", Ok(main))])), Span::seconds(2)).await.found;
        let wrong = found.iter().find(|one| one.what == "unit" && one.verdict == CheckVerdict::Wrong);
        let line = wrong.and_then(|one| one.line.as_deref());
        assert_eq!(line, Some("etcd-1: {service: {unit: etcd-events}}"), "{found:#?}");
    }

    #[test]
    fn a_host_without_etcd_gets_the_removal_of_its_member() {
        let mut service = ServiceState::default();
        assert!(missing_etcd(&Host::named("cp"), &service, false).ends_with("etcdops remove-member cp"));
        assert!(!missing_etcd(&Host::named("cp"), &service, true).contains("remove-member"));
        service.traces.kubeadm = true;
        let text = missing_etcd(&Host::named("cp"), &service, false);
        assert!(text.contains("etcdops remove-member cp. Then, on cp: kubeadm join --control-plane"), "{text}");
    }

    #[tokio::test]
    async fn each_host_is_checked_and_each_fault_is_reported() {
        let mut config = cluster(&["good", "wrong-dir", "no-unit", "no-ssh", "silent"]);
        config.hosts[1].data_dir = Some("/srv/etcd".into());
        let no_unit = ServiceState::default();
        let no_ssh = CallError::new(Fault::HostKey, "use the shell", "no-ssh", "ssh: host key verification failed");
        let stage = Stage(BTreeMap::from([
            ("good", Ok(running())),
            ("wrong-dir", Ok(running())),
            ("no-unit", Ok(no_unit)),
            ("no-ssh", Err(no_ssh)),
            ("silent", Err(CallError::new(Fault::Timeout, "use the shell", "silent", "no answer"))),
        ]));
        let found = check_hosts(&config, &stage, Span::seconds(2)).await.found;
        let has = |place: &str, what: &str, verdict: CheckVerdict, part: &str| {
            found
                .iter()
                .any(|one| one.place == place && one.what == what && one.verdict == verdict && one.text.contains(part))
        };
        assert!(has("good", "data directory", CheckVerdict::Ok, "/var/lib/etcd"), "{found:#?}");
        assert!(has("good", "unit", CheckVerdict::Ok, "active"), "{found:#?}");
        assert!(has("wrong-dir", "data directory", CheckVerdict::Wrong, "etcd uses /var/lib/etcd"), "{found:#?}");
        assert!(has("no-unit", "unit", CheckVerdict::Wrong, "unit `etcd` not found"), "{found:#?}");
        assert!(has("no-ssh", "shell", CheckVerdict::Wrong, "key verification failed"), "{found:#?}");
        let silent = found.iter().find(|one| one.place == "silent").unwrap();
        assert_eq!(silent.text, "no answer", "this command does not name itself");
        assert!(has("http://127.0.0.1:1", "etcd", CheckVerdict::Wrong, "refused"), "{found:#?}");
    }
}
