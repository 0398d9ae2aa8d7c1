//! Certificates that end, or have ended.

use std::collections::BTreeMap;

use jiff::{Timestamp, ToSpan};

use super::{host_or_name, name};
use crate::base::clock::{format_days_left, rfc3339};
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::inventory::address::parse_url;
use crate::cluster::observed::{MemberState, Symptom};
use crate::findings::CheckResult;
use crate::findings::problem::{Code, warning};
use crate::host::service::ServiceState;
use crate::op::comparison::host_or_endpoint;
use crate::procedures::certs::listing::replace_ca_command;
use crate::step::explain::HOST;

/// Certificates that end sooner than this are reported.
const CERTIFICATE_DAYS: i64 = 30;

/// Certificates that end on one day are one warning.
pub(super) fn certificates(members: &[MemberState], now: Timestamp) -> Vec<CheckResult> {
    let Ok(soon) = now.checked_add((24 * CERTIFICATE_DAYS).hours()) else {
        return Vec::new();
    };

    let mut by_day: BTreeMap<_, Vec<(&MemberState, Timestamp)>> = BTreeMap::new();
    for state in members {
        let Some(end) = state.certificate_not_after.filter(|end| *end <= soon) else { continue };
        let ca = state.trusted_ca.as_ref().filter(|ca| ca.not_after == end).map(|ca| &ca.subject);
        // `chains` reports an expired CA.
        if ca.is_none() || end >= now {
            // Rounding down keeps an expired certificate apart from one that is valid for a few more hours.
            let days = end.duration_since(now).as_secs().div_euclid(24 * 60 * 60);
            by_day.entry((days, ca)).or_default().push((state, end));
        }
    }

    by_day.into_iter().map(|((_, ca), expiring)| report_expiry(&expiring, ca.map(String::as_str), now)).collect()
}

/// One warning for the members whose certificates expire on the same day. `ca` is set if that CA is the cause.
fn report_expiry(expiring: &[(&MemberState, Timestamp)], ca: Option<&str>, now: Timestamp) -> CheckResult {
    let names: Vec<String> = expiring.iter().map(|(state, _)| name(state)).collect();
    let hosts: Vec<String> = expiring.iter().map(|(state, _)| host_or_name(state)).collect();
    let first = expiring.iter().map(|(_, end)| *end).min().unwrap_or(now);
    let code = if first < now { Code::CertificateExpired } else { Code::CertificateExpiring };

    let noun = if names.len() == 1 { "certificate" } else { "certificates" };
    let verb = match names.len() {
        _ if first < now => "expired",
        1 => "expires",
        _ => "expire",
    };
    let left = format_days_left(first, now);
    let names = and_list(&names);
    let date = rfc3339(first);

    let problem = match ca.map(str::escape_debug) {
        Some(ca) => warning(code, format!("The CA `{ca}` of {names} expires {left} ({date})."), replace_ca_command()),
        None => warning(
            code,
            format!("The server {noun} of {names} {verb} {left} ({date})."),
            etcdops("certs renew").args(hosts),
        ),
    };
    CheckResult::failed(expiring.iter().map(|(state, _)| host_or_endpoint(state)).collect(), problem)
}

/// Whether the member's certificate has expired: clients and the other members refuse it.
pub(super) fn has_expired(state: &MemberState) -> bool {
    state.symptom() == Some(Symptom::CertificateExpired)
}

/// The advice for a member whose own certificate is wrong, unlike the files given to this command. `{host}` is filled in later.
pub(super) fn refused_certificate(state: &MemberState, service: Option<&ServiceState>) -> Option<Hint> {
    Some(match state.symptom()? {
        Symptom::CertificateExpired => etcdops("certs renew").arg(HOST).into(),
        Symptom::ClientCertificateExpired => etcdops("certs renew").arg("--client").into(),
        Symptom::ClockSkew => Hint::text("Check the clocks of this machine and {host}").and_run(etcdops("health")),
        Symptom::NameMismatch if service.is_some_and(|service| is_own_name(service, &state.endpoint)) => {
            Hint::when("Add the address to the certificate", etcdops("certs renew").arg(HOST))
        }
        Symptom::NameMismatch => Hint::text(
            "Use a name from the certificate in `endpoints:` or --endpoints, or reissue the certificate for {endpoint}. \
             For a load balancer, set the name in --tls-server-name or `tls.server_name`.",
        ),
        _ => return None,
    })
}

/// Whether the member's certificate must cover this endpoint: etcd advertises it, or has moved to it.
fn is_own_name(service: &ServiceState, endpoint: &str) -> bool {
    let Some(name) = parse_url(endpoint).map(|url| url.host) else { return false };
    let advertised = service.config.value("advertise-client-urls").unwrap_or_default();
    advertised.split(',').filter_map(parse_url).any(|url| url.host == name)
        || service.find_address_change(advertised).is_some_and(|change| change.new.to_string() == name)
}
