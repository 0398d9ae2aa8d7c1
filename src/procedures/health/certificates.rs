//! Checks the certificate files on the hosts. Open connections hide a fault in them until a member restarts.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::next_start::{UnitOnHost, own_units, results};
use crate::base::clock::rfc3339;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::sort::CollectMap;
use crate::cluster::certificate::peers::{OddFiles, PeerFiles, find_odd_files};
use crate::cluster::certificate::{Certificate, decode_pem, find_limiting_ca};
use crate::cluster::host::ClusterConfig;
use crate::cluster::inventory::address::parse_url;
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::findings::problem::{Code, Problem, critical, warning};
use crate::findings::{Check, CheckResult, Gap, Outcome};
use crate::host::service::ServiceState;
use crate::host::settings::next_start::list_tls_files;
use crate::host::settings::tls::{TlsSide, find_tls_file};
use crate::procedures::certs::listing::replace_ca_command;
use crate::step::peer_links::advise_new_name;

/// How long before its expiry a certificate is reported.
const SOON: SignedDuration = SignedDuration::from_hours(24 * 30);

/// Checks the certificates and keys on each host.
pub(super) fn check(cluster: &ClusterConfig, observed: &Observed, hosts: &[UnitOnHost]) -> Vec<CheckResult> {
    let units = own_units(cluster, observed, hosts);
    let mut found = results(Check::Certificates, observed, &units);
    // An unhealthy member has a problem of its own.
    let healthy = units.iter().filter_map(|(host, service)| {
        let member = observed.on_host(host).filter(|state| state.standing == MemberHealth::Healthy)?;
        Some(Peer { host, service, member })
    });
    let peers: Vec<Peer<'_>> = healthy.collect();
    for peer in &peers {
        let problems = peer.validity().into_iter().chain(peer.find_uncovered_name(&peers)).chain(peer.of_clients());
        let result = |problem| CheckResult {
            check: Check::Certificates,
            ..CheckResult::failed(vec![peer.host.to_owned()], problem)
        };
        found.extend(problems.map(result));

        let has_no_files = list_tls_files(&peer.service.config).next().is_none();
        if has_no_files && peer.uses_peer_tls() && peer.service.config.find_doubt_about_start().is_some() {
            let gap = Gap::Unavailable("etcd's TLS settings are unknown".to_owned());
            found.push(CheckResult::of_host(Check::Certificates, peer.host, Outcome::NotChecked(gap)));
        }
    }
    found.extend(find_hidden_faults(&peers));
    found
}

/// For the endpoint of each member, the first expiry among the certificate that it serves, its CA, and the files on its host.
pub(super) fn ends(observed: &Observed, hosts: &[UnitOnHost]) -> BTreeMap<String, Timestamp> {
    let first = |member: &MemberState| {
        let mut ends: Vec<Timestamp> = member.certificate_not_after.into_iter().collect();
        ends.extend(member.trusted_ca.as_ref().map(|ca| ca.not_after));
        if let Some((host, service)) = hosts.iter().find(|(host, _)| member.host.as_ref() == Some(host)) {
            ends.extend(Peer { host, service, member }.file_ends().into_iter().map(|(end, ..)| end));
            let of_api_server = service.client_certificates().into_iter().filter(|one| one.is_of_api_server);
            ends.extend(of_api_server.map(|one| one.certificate.not_after));
        }
        Some((member.endpoint.clone(), ends.into_iter().min()?))
    };
    observed.members.iter().filter_map(first).collect_map()
}

struct Peer<'a> {
    host: &'a str,
    service: &'a ServiceState,
    member: &'a MemberState,
}

impl Peer<'_> {
    fn certificates(&self, path: &str) -> Option<&str> {
        Some(self.service.start_environment.needs.pem.get(path)?.certificates.as_str()).filter(|pem| !pem.is_empty())
    }

    /// The certificates in a peer TLS file of the next start.
    fn peer_file(&self, file: &str) -> Option<&str> {
        self.certificates(self.peer_setting(file)?)
    }

    fn peer_setting(&self, name: &str) -> Option<&str> {
        find_tls_file(&self.service.config.settings, TlsSide::Peer, name)
    }

    /// The host of the peer URL, if the next start has another peer certificate that is not valid for it.
    fn uncovered_name(&self) -> Option<String> {
        self.service.at_next_start.get("peer-cert-file")?;
        let names = Certificate::first_from_pem(self.peer_file("cert-file")?)?.names;
        let covers = |host: &String| {
            let wildcard = host.split_once('.').map(|(_, domain)| format!("*.{domain}"));
            names.iter().any(|name| name.eq_ignore_ascii_case(host) || Some(name) == wildcard.as_ref())
        };
        let urls = self.member.member.iter().flat_map(|member| &member.peer_urls);
        let hosts: Vec<String> = urls.filter_map(|url| Some(parse_url(url)?.host)).collect();
        hosts.first().filter(|_| !hosts.iter().any(covers)).cloned()
    }

    fn uses_peer_tls(&self) -> bool {
        self.member.member.iter().flat_map(|member| &member.peer_urls).any(|url| url.starts_with("https:"))
    }

    /// The time of the host's clock.
    fn now(&self) -> Option<Timestamp> {
        let now = self.service.process.started_at?.checked_add(self.service.process.age?)?;
        Timestamp::from_second(i64::try_from(now).ok()?).ok()
    }

    /// The client certificate on the host that expires first. The API server's comes before the others, which may be unused.
    fn of_clients(&self) -> Option<Problem> {
        let now = self.now()?;
        let host = self.host;
        let mut found = self.service.client_certificates();
        found.retain(|one| one.certificate.not_after.duration_since(now) <= SOON);
        let first = found.iter().min_by_key(|one| (!one.is_of_api_server, one.certificate.not_after))?;
        let path = first.path;
        let end = first.certificate.not_after;
        let text = |verb: &str| format!("The client certificate {path} on {host} {verb} at {}.", rfc3339(end));
        let mut hint = Hint::from(etcdops("certs renew").arg(host));
        if self.service.traces.kubeadm {
            hint = hint.line("For the other Kubernetes certificates, run on the node: kubeadm certs check-expiration");
        }
        Some(match (end < now, first.is_of_api_server) {
            (true, true) => critical(
                Code::ClientCertificateExpired,
                text("expired") + " The API server cannot connect to etcd.",
                hint,
            ),
            (true, false) => warning(Code::ClientCertificateExpired, text("expired"), hint),
            (false, _) => warning(Code::CertificateExpiring, text("expires"), hint),
        })
    }

    /// The expiry and the path of each certificate that etcd or the API server relies on, and its subject if it is a CA.
    fn file_ends(&self) -> Vec<(Timestamp, &str, Option<String>)> {
        let used =
            list_tls_files(&self.service.config).filter(|(key, _)| self.uses_peer_tls() || !key.starts_with("peer-"));
        let mut ends = Vec::new();
        let mut chains = Vec::new();
        for (key, path) in used.filter(|(key, _)| !key.ends_with("key-file")) {
            let Some(pem) = self.certificates(path) else { continue };
            if key.ends_with("ca-file") {
                // An expired CA may be next to its successor.
                let last = Certificate::all_from_pem(pem).into_iter().max_by_key(|ca| ca.not_after);
                ends.extend(last.map(|ca| (ca.not_after, path, Some(ca.subject))));
            } else {
                ends.extend(Certificate::first_from_pem(pem).map(|own| (own.not_after, path, None)));
                chains.push((if key.starts_with("peer-") { TlsSide::Peer } else { TlsSide::Client }, path, pem));
            }
        }

        for client in self.service.client_certificates() {
            if client.is_of_api_server {
                chains.push((TlsSide::Client, client.path, client.file.certificates.as_str()));
            }
        }

        for (side, path, pem) in chains {
            let bundle_path = find_tls_file(&self.service.config.settings, side, "trusted-ca-file").unwrap_or_default();
            let bundle = self.certificates(bundle_path).unwrap_or_default();
            if let Some(ca) = find_limiting_ca(&decode_pem(pem), &decode_pem(bundle)) {
                let path = if Certificate::all_from_pem(bundle).contains(&ca) { bundle_path } else { path };
                ends.push((ca.not_after, path, Some(ca.subject)));
            }
        }

        ends
    }

    /// The file that expires first, by the host's clock, unless the check of the client port reports it.
    fn validity(&self) -> Option<Problem> {
        let now = self.now()?;
        let mut ends = self.file_ends();
        ends.retain(|(end, _, ca)| Some(*end) != self.member.certificate_not_after || ca.is_some() && *end < now);
        // Renewing a certificate does not help if its CA expires with it.
        let (end, path, ca) = ends.into_iter().min_by_key(|(end, path, ca)| (*end, ca.is_none(), *path))?;
        let (code, verb) = match end.duration_since(now) {
            left if left.is_negative() => (Code::CertificateExpired, "expired"),
            left if left <= SOON => (Code::CertificateExpiring, "expires"),
            _ => return None,
        };
        let (what, hint) = match ca {
            Some(subject) => (format!("CA `{}` in", subject.escape_debug()), replace_ca_command()),
            None => ("certificate".to_owned(), etcdops("certs renew").arg(self.host)),
        };
        Some(warning(code, format!("The {what} {path} on {} {verb} at {}.", self.host, rfc3339(end)), hint))
    }

    /// A new certificate that the peers would reject for its names.
    fn find_uncovered_name(&self, peers: &[Peer<'_>]) -> Option<Problem> {
        let host = self.host;
        let verifies = |other: &Peer<'_>| other.host != host && other.peer_file("trusted-ca-file").is_some();
        let name = self.uncovered_name().filter(|_| self.uses_peer_tls() && peers.iter().any(verifies))?;
        let text = format!("Restarting etcd on {host} is unsafe: its next peer certificate is not valid for {name}.");
        Some(warning(Code::NextStartUnsafe, text, advise_new_name(&[host])))
    }
}

/// Healthy members live on their open connections, and on the CA file that they read when they started.
fn find_hidden_faults(peers: &[Peer<'_>]) -> Vec<CheckResult> {
    let secure = peers.iter().filter(|peer| peer.uses_peer_tls());
    let files: Vec<PeerFiles> = secure.map(|peer| peer.service.read_peer_files(peer.host)).collect();
    if files.len() < 2 {
        return Vec::new();
    }

    let result = |OddFiles { hosts, text, hint, .. }| {
        let text = format!("Restarting etcd on {} is unsafe: {text}.", and_list(&hosts));
        let problem = warning(Code::NextStartUnsafe, text, hint);
        CheckResult { check: Check::Certificates, ..CheckResult::failed(hosts, problem) }
    };
    find_odd_files(&files).into_iter().map(result).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::inventory::ClusterEntry;
    use crate::cluster::member::Member;
    use crate::findings::Report;
    use crate::findings::problem::Severity;
    use crate::host::service::ProcessState;
    use crate::host::settings::next_start::needs::PemFile;
    use crate::host::settings::{ConfigState, Setting, SettingFrom};
    use crate::observe::sample;

    fn self_signed(until: i32) -> String {
        let mut params = rcgen::CertificateParams::default();
        params.not_after = rcgen::date_time_ymd(until, 1, 1);
        params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem()
    }

    /// The problems of three members in 2033, each with its peer certificate and its CA file.
    fn problems(files: [(&str, &str); 3]) -> Vec<Problem> {
        let (mut observed, mut hosts) = (Observed::default(), Vec::new());
        for (number, (own, trusted)) in (1..).zip(files) {
            let host = format!("etcd-{number}");
            let member = Member { peer_urls: vec![format!("https://{host}:2380")], ..sample::member(number) };
            let (member, standing) = (Some(member), MemberHealth::Healthy);
            observed.members.push(MemberState { member, host: Some(host.clone()), standing, ..MemberState::default() });
            let mut config = ConfigState::default();
            let mut service = ServiceState {
                process: ProcessState { started_at: Some(2_000_000_000), age: Some(0), ..ProcessState::default() },
                ..ServiceState::default()
            };
            for (key, pem) in [("peer-cert-file", own), ("peer-trusted-ca-file", trusted)] {
                config.settings.insert(key.to_owned(), Setting { value: format!("/{key}"), from: SettingFrom::Flag });
                let file = PemFile { certificates: pem.to_owned(), ..PemFile::default() };
                service.start_environment.needs.pem.insert(format!("/{key}"), file);
            }
            hosts.push((host, ServiceState { config: config.into(), ..service }));
        }
        let results = check(&ClusterEntry::empty("lab").config, &observed, &hosts);
        Report { results, ..Report::default() }.problems().cloned().collect()
    }

    #[test]
    fn the_certificate_of_the_api_server_is_named_when_it_expires() {
        let mut params = rcgen::CertificateParams::default();
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let ca = rcgen::CertifiedIssuer::self_signed(params, rcgen::KeyPair::generate().unwrap()).unwrap();
        let found = |(year, month)| {
            let mut params = rcgen::CertificateParams::default();
            params.not_after = rcgen::date_time_ymd(year, month, 1);
            let client = params.signed_by(&rcgen::KeyPair::generate().unwrap(), &ca).unwrap().pem();
            let file = |certificates| PemFile { certificates, ..PemFile::default() };
            let mut config = ConfigState::default();
            let trusted = Setting { value: "/ca.crt".to_owned(), from: SettingFrom::Flag };
            config.settings.insert("peer-trusted-ca-file".to_owned(), trusted);
            let mut service = ServiceState {
                process: ProcessState { started_at: Some(2_000_000_000), age: Some(0), ..ProcessState::default() },
                ..ServiceState::default()
            };
            service.config = config.into();
            service.start_environment.needs.pem.insert("/ca.crt".to_owned(), file(ca.pem()));
            let nearby = [("/apiserver-etcd-client.crt", client), ("/apiserver.crt", self_signed(2020))];
            service.traces.certificates = nearby.map(|(path, pem)| (path.to_owned(), file(pem))).into();
            let problem = Peer { host: "cp", service: &service, member: &MemberState::default() }.of_clients()?;
            assert!(problem.text.contains("certificate /apiserver-etcd-client.crt on cp"), "{}", problem.text);
            assert_eq!(problem.severity == Severity::Critical, problem.code == Code::ClientCertificateExpired);
            service.traces.api_server_certificate = Some("/another.crt".to_owned());
            let unused = Peer { host: "cp", service: &service, member: &MemberState::default() }.of_clients()?;
            assert_eq!(unused.severity, Severity::Warning);
            Some(problem.code)
        };
        assert_eq!(found((2030, 1)), Some(Code::ClientCertificateExpired));
        assert_eq!(found((2033, 6)), Some(Code::CertificateExpiring));
        assert_eq!(found((2040, 1)), None);
    }

    #[test]
    fn only_the_member_with_the_odd_file_is_reported() {
        let (usual, odd, old) = (self_signed(2040), self_signed(2040), self_signed(2030));
        let both = format!("{usual}{old}");
        let sound = (usual.as_str(), both.as_str());
        assert_eq!(problems([sound; 3]), []);
        for (third, part) in [
            ((odd.as_str(), usual.as_str()), "etcd-3 is unsafe: the peer certificate of etcd-3 is from another CA"),
            ((usual.as_str(), odd.as_str()), "etcd-3 is unsafe: the peer-trusted-ca-file of etcd-3 lacks"),
            ((old.as_str(), both.as_str()), "/peer-cert-file on etcd-3 expired"),
        ] {
            let found = problems([sound, sound, third]);
            assert!(matches!(&found[..], [one] if one.text.contains(part)), "{found:#?}");
        }
    }
}
