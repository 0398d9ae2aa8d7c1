//! Certificate chains that keep etcd's clients from connecting.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::name;
use crate::base::clock::rfc3339;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::observed::{MemberState, Symptom};
use crate::findings::CheckResult;
use crate::findings::problem::{Code, critical};
use crate::op::comparison::host_or_endpoint;

/// Whether etcdops cannot connect either.
pub(super) fn prevents_connection(state: &MemberState) -> bool {
    matches!(state.symptom(), Some(Symptom::ChainInvalid | Symptom::CaExpired))
}

/// One problem for all members with the same cause.
pub(super) fn all(members: &[MemberState], now: Timestamp) -> Vec<CheckResult> {
    let mut by_cause: BTreeMap<String, (Hint, Vec<&MemberState>)> = BTreeMap::new();
    for state in members {
        if let Some((cause, hint)) = cause(state, now) {
            by_cause.entry(cause).or_insert((hint, Vec::new())).1.push(state);
        }
    }
    let results = by_cause.into_iter().map(|(cause, (hint, members))| {
        let names: Vec<String> = members.iter().copied().map(name).collect();
        let text = format!("Clients cannot connect to {}. The {cause}.", and_list(&names));
        let hosts = members.into_iter().map(host_or_endpoint).collect();
        CheckResult::failed(hosts, critical(Code::CertificateChainInvalid, text, hint))
    });
    results.collect()
}

fn cause(state: &MemberState, now: Timestamp) -> Option<(String, Hint)> {
    if prevents_connection(state) {
        let hint = if state.symptom() == Some(Symptom::CaExpired) { renew_ca() } else { reissue() };
        return Some((state.cause.as_ref()?.message.clone(), hint));
    }
    let ca = state.trusted_ca.as_ref()?;
    let subject = ca.subject.escape_debug();
    if now < ca.not_before {
        let hint = Hint::text("Check the clocks of this machine and of the one that issued the CA.");
        return Some((format!("CA `{subject}` is not valid before {}", rfc3339(ca.not_before)), hint));
    }
    (now > ca.not_after).then(|| (format!("CA `{subject}` has expired ({})", rfc3339(ca.not_after)), renew_ca()))
}

/// With the same key, the certificates that the CA has issued stay valid.
fn renew_ca() -> Hint {
    Hint::repair("Renew the CA: openssl x509 -in CA.crt -signkey CA.key -days 3650 -out NEW.crt")
        .line("Install it on this machine, the hosts and the clients. Then restart etcd on every host.")
        .line(Hint::when("To list the files", etcdops("certs")))
}

fn reissue() -> Hint {
    Hint::repair("Reissue the certificate that is named, or check that --cacert or `tls.ca` has the right CA.")
        .line(Hint::when("To list the files", etcdops("certs")))
}
