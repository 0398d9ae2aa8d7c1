//! The condition `certificates`. With an invalid certificate, a member neither joins its peers nor serves its clients.

use serde::{Deserialize, Serialize};

use crate::base::clock::rfc3339;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::host::Host;
use crate::host::service::WrongClock;
use crate::op::host::{CertificateState, CertificatesState};
use crate::op::{self, Observations};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, HostParameter, Verdict, hosts_or_default, refuse};

/// etcd's certificates are valid according to each host's clock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct CertificatesValid {
    /// The hosts; default: the step's.
    #[schemars(extend("x-host" = true))]
    pub of: Vec<String>,
    /// Require a certificate on hosts with `https://` URLs.
    pub needed: bool,
}

pub const KIND: ConditionKind = ConditionKind::new::<CertificatesValid>("certificates")
    .overridable()
    .defaults_to_step_host(HostParameter::List("of"));

/// Why etcd cannot use the certificate.
fn why_not(host: &str, one: &CertificateState, state: &CertificatesState) -> Option<String> {
    let CertificateState { setting, path, .. } = one;
    if let Some(fault) = &one.fault {
        return Some(format!("{host}: {path}, its {setting}, {fault}"));
    }
    let when = if state.now < one.not_before {
        format!("is valid only from {} on", rfc3339(one.not_before))
    } else if state.now > one.not_after {
        format!("was valid until {}", rfc3339(one.not_after))
    } else if state.now > state.chain_expiry(one) {
        format!("has a CA that expired at {}", rfc3339(state.chain_expiry(one)))
    } else {
        return None;
    };
    let now = rfc3339(state.now);
    Some(format!("{host}: {path}, its {setting}, {when}; there it is {now}"))
}

/// The clock that makes the certificates of these hosts look invalid.
fn find_wrong_clock(hosts: &[&str], observations: &Observations) -> Option<WrongClock> {
    // Without an inspection, the refusal names both possible causes.
    let services: Vec<_> = hosts.iter().filter_map(|host| Some((*host, observations.service(host).ok()?))).collect();
    WrongClock::find_on_hosts(services).into_iter().find(|clock| clock.breaks_tls && !clock.hosts().is_empty())
}

/// `outdated_on`: the hosts with a readable certificate that is not valid now.
fn suggest_repair(outdated_on: &[&str], observations: &Observations) -> Hint {
    if outdated_on.is_empty() {
        return Hint::repair("repair or replace these files, then try again");
    }

    let renew = etcdops("certs renew").args(outdated_on.iter().copied());
    let has_measured_clock = |host: &&str| observations.service(host).is_ok_and(|service| service.clock.is_some());
    if outdated_on.iter().all(has_measured_clock) {
        return renew.into();
    }
    Hint::when(format!("if the clock of {} is correct", and_list(outdated_on)), renew)
}

impl Condition for CertificatesValid {
    fn describe(&self, context: &StepContext<'_>) -> String {
        format!("the certificates of etcd on {} are valid there", hosts_or_default(&self.of, context).join(", "))
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let mut wrong = Vec::new();
        let mut outdated_on = Vec::new();
        let mut ends = Vec::new();
        for (host, state) in observations.query_hosts(hosts_or_default(&self.of, context), &op::Certificates) {
            let state = state?;
            let is_secure = |host: &Host| {
                [&host.peer_url, &host.client_url].into_iter().flatten().any(|url| url.starts_with("https:"))
            };
            if self.needed && state.files.is_empty() && context.cluster.host(host).is_some_and(is_secure) {
                return refuse(
                    format!("{host}: its URLs begin with https:, but etcd has no certificate configured"),
                    etcdops("create-cluster").arg("--tls") + " makes them; or name yours in etcd's settings first",
                );
            }

            for file in &state.files {
                if file.setting.ends_with("auto-tls") || file.is_client_certificate() {
                    continue;
                }
                if let Some(reason) = why_not(host, file, state) {
                    wrong.push(reason);
                    if file.fault.is_none() && !outdated_on.contains(&host) {
                        outdated_on.push(host);
                    }
                }
                ends.push((state.chain_expiry(file), host, &file.path));
            }
        }

        if let Some(clock) = find_wrong_clock(&outdated_on, observations) {
            return refuse(format!("{} {}", clock.describe(), wrong.join("; ")), clock.advise().hint(None));
        }
        if !wrong.is_empty() {
            return refuse(wrong.join("; "), suggest_repair(&outdated_on, observations));
        }
        Ok(match ends.iter().min() {
            Some((until, host, path)) => format!("the first to expire is {path} on {host}, at {}", rfc3339(*until)),
            None => "no certificates are configured".to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::Observation;
    use crate::op::host::HostResponse;
    use crate::step::condition::Unmet;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::membership::tests::with_context;

    fn judged(now: &str, fault: Option<&str>) -> Verdict {
        let peer = CertificateState {
            setting: "peer-cert-file".to_owned(),
            path: "/etc/etcd/peer.pem".to_owned(),
            not_before: "2025-01-01T00:00:00Z".parse().unwrap(),
            not_after: "2026-01-01T00:00:00Z".parse().unwrap(),
            fault: fault.map(str::to_owned),
            ..CertificateState::default()
        };
        let observation = Observation::Host(HostResponse::Certificates(CertificatesState {
            now: now.parse().unwrap(),
            files: vec![peer],
            ..CertificatesState::default()
        }));
        let condition = CertificatesValid { of: vec!["etcd-1".to_owned()], needed: false };
        let mut verdict = None;
        with_context(|context| verdict = Some(condition.evaluate_with(context, &[observation])));
        verdict.unwrap()
    }

    #[test]
    fn certificates_must_be_valid_by_the_hosts_own_clock() {
        let Ok(saw) = judged("2025-06-01T00:00:00Z", None) else {
            panic!("it is valid");
        };
        assert_eq!(saw, "the first to expire is /etc/etcd/peer.pem on etcd-1, at 2026-01-01T00:00:00Z");
        for (now, fault, expected) in [
            ("2026-01-02T03:04:05Z", None, "was valid until 2026-01-01T00:00:00Z; there it is 2026-01-02T03:04:05Z"),
            (
                "2024-12-31T23:59:00Z",
                None,
                "is valid only from 2025-01-01T00:00:00Z on; there it is 2024-12-31T23:59:00Z",
            ),
            ("2025-06-01T00:00:00Z", Some("does not exist"), "does not exist"),
        ] {
            let Err(Unmet::Failed { detail, hint }) = judged(now, fault) else {
                panic!("{now}: it passed");
            };
            assert_eq!(detail, format!("etcd-1: /etc/etcd/peer.pem, its peer-cert-file, {expected}"));
            assert_eq!(hint.unwrap().to_string().contains("clock"), fault.is_none());
        }
    }
}
