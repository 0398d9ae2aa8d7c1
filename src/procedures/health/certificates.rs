//! Checks the certificate files on the hosts. Open connections hide a fault in them until a member restarts.

use jiff::{SignedDuration, Timestamp};

use super::next_start::{UnitOnHost, own_units, results};
use super::problems::and_list;
use crate::base::clock::rfc3339;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::certificate::{Certificate, all, chains_to};
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{MemberSeen, Observed, Standing};
use crate::findings::problem::{Code, Problem, warning};
use crate::findings::{Check, CheckResult};
use crate::host::service::ServiceSeen;
use crate::host::settings::next_start::tls_files;
use crate::host::settings::tls::tls_file;

/// How long before its expiry a certificate is reported.
const SOON: SignedDuration = SignedDuration::from_hours(24 * 30);

/// Checks the certificates and keys on each host.
pub(super) fn check(cluster: &ClusterConfig, observed: &Observed, hosts: &[UnitOnHost]) -> Vec<CheckResult> {
    let units = own_units(cluster, observed, hosts);
    let mut found = results(Check::Certificates, observed, &units);
    // An unhealthy member has a problem of its own.
    let healthy = units.iter().filter_map(|(host, service)| {
        let seen = observed.on_host(host).filter(|seen| seen.standing == Standing::Healthy)?;
        Some(Peer { host, service, seen })
    });
    let peers: Vec<Peer<'_>> = healthy.collect();
    for peer in &peers {
        let problems = peer.validity().into_iter().chain(peer.rejected_by(&peers));
        let result = |problem| CheckResult {
            check: Check::Certificates,
            ..CheckResult::failed(vec![peer.host.to_owned()], problem)
        };
        found.extend(problems.map(result));
    }
    found
}

struct Peer<'a> {
    host: &'a str,
    service: &'a ServiceSeen,
    seen: &'a MemberSeen,
}

impl Peer<'_> {
    fn certificates(&self, path: &str) -> Option<&str> {
        Some(self.service.ground.needs.pem.get(path)?.certificates.as_str()).filter(|pem| !pem.is_empty())
    }

    /// The certificates in a peer TLS file of the next start.
    fn peer_file(&self, file: &str) -> Option<&str> {
        self.certificates(tls_file(&self.service.config.settings, "peer-", file)?)
    }

    fn uses_peer_tls(&self) -> bool {
        self.seen.member.iter().flat_map(|member| &member.peer_urls).any(|url| url.starts_with("https:"))
    }

    /// The file that expires first, by the host's clock, unless the check of the client port reports it.
    fn validity(&self) -> Option<Problem> {
        let now = self.service.started_at?.checked_add(self.service.age?)?;
        let now = Timestamp::from_second(i64::try_from(now).ok()?).ok()?;
        let used = tls_files(&self.service.config).filter(|(key, _)| self.uses_peer_tls() || !key.starts_with("peer-"));
        let files = used.filter(|(key, _)| !key.ends_with("key-file")).filter_map(|(key, path)| {
            let is_ca = key.ends_with("ca-file");
            // An expired CA may be next to its successor, and a certificate may be followed by its issuers.
            let certificates = Certificate::all(self.certificates(path)?).into_iter();
            let relevant = certificates.take(if is_ca { usize::MAX } else { 1 }).max_by_key(|one| one.not_after)?;
            Some((relevant.not_after, path, is_ca))
        });
        let (end, path, is_ca) = files.filter(|(end, ..)| Some(*end) != self.seen.certificate_not_after).min()?;
        let (code, verb) = match end.duration_since(now) {
            left if left.is_negative() => (Code::CertificateExpired, "expired"),
            left if left <= SOON => (Code::CertificateExpiring, "expires"),
            _ => return None,
        };
        let (what, hint) = if is_ca {
            let replace = etcdops("certs replace-ca").arg("--ca").placeholder("NEW.crt");
            ("CA", replace.arg("--ca-key").placeholder("NEW.key"))
        } else {
            ("certificate", etcdops("certs renew").arg(self.host))
        };
        Some(warning(code, format!("The {what} {path} on {} {verb} at {}.", self.host, rfc3339(end)), hint))
    }

    /// Whether this member trusts the peer certificate of another. `None`: it verifies none, or a file is unknown.
    fn trusts(&self, other: &Peer<'_>) -> Option<bool> {
        let (authorities, presented) = (all(self.peer_file("trusted-ca-file")?), other.peer_file("cert-file")?);
        let is_listed = all(presented).first().is_some_and(|own| authorities.contains(own));
        Some(is_listed || authorities.iter().any(|authority| chains_to(presented, authority, &[])))
    }

    /// etcd reads its CA file only when it starts, so the member with the odd file is the one that must not restart.
    fn rejected_by(&self, peers: &[Peer<'_>]) -> Option<Problem> {
        let others = || peers.iter().filter(|other| other.host != self.host && other.uses_peer_tls());
        let all_of = |refuses: &dyn Fn(&Peer<'_>) -> bool| {
            let hosts: Vec<&str> = others().map(|other| other.host).collect();
            (self.uses_peer_tls() && !hosts.is_empty() && others().all(refuses)).then(|| and_list(&hosts))
        };
        let host = self.host;
        let (cause, hint) = if let Some(others) = all_of(&|other| other.trusts(self) == Some(false)) {
            let cause = format!("its peer certificate is not signed by a CA that {others} trust");
            (cause, format!("On {host}: install a peer certificate from the cluster's CA"))
        } else if let Some(others) = all_of(&|other| self.trusts(other) == Some(false)) {
            let cause = format!("its peer-trusted-ca-file lacks the CA of {others}");
            (cause, format!("On {host}: add the cluster's CA to that file"))
        } else {
            return None;
        };
        let hint = Hint::text(hint).line(Hint::when("To compare the certificates", etcdops("certs")));
        Some(warning(Code::NextStartUnsafe, format!("Restarting etcd on {host} is unsafe: {cause}."), hint))
    }
}
