//! The action `certificates.renewal`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::certificates_inspect::{CertificatesInspect, DueCertificates};
use super::inspect_each::{inspect_each_host, list_distinct};
use crate::base::sort::StableSort;
use crate::cluster::certificate::identity::KeyUsage;
use crate::op::Observations;
use crate::procedures::certs::enable;
use crate::step::briefing::Briefing;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Summarizes a renewal of certificates on several hosts. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CertificatesRenewal {
    /// The hosts to renew certificates on.
    #[schemars(extend("x-host" = true))]
    pub hosts: Vec<String>,
    /// The parameters of `certificates.inspect`.
    #[serde(default)]
    #[schemars(with = "Value")]
    pub select: CertificatesInspect,
}

pub const KIND: ActionKind = ActionKind::fact::<CertificatesRenewal>("certificates.renewal");

fn write_briefing(found: &[(&str, DueCertificates)]) -> Briefing {
    let mut briefing = Briefing::default();

    for signer in list_distinct(found.iter().filter_map(|(_, certificates)| certificates.signer.as_deref())) {
        briefing.diff.push(format!("Signing CA: {signer}"));
    }
    for usage in [KeyUsage::ServerAuth, KeyUsage::ClientAuth] {
        let lacking = found.iter().filter(|(_, certificates)| certificates.added_usages.contains(&usage));
        let hosts = list_distinct(lacking.map(|(host, _)| *host));
        if !hosts.is_empty() {
            briefing.diff.push(format!("+ {usage} in the peer certificate of {}", hosts.join(", ")));
        }
    }

    let cut_short = list_distinct(found.iter().filter_map(|(_, certificates)| certificates.short.as_deref()));
    if !cut_short.is_empty() {
        briefing.warn(cut_short.join("; "));
    }
    if let Some(earlier) = found.iter().find_map(|(_, certificates)| certificates.earlier.as_deref()) {
        briefing.warn(earlier);
    }

    let renewed = found.iter().filter(|(_, certificates)| certificates.has_any());
    let mut renewed = list_distinct(renewed.map(|(host, _)| *host));
    renewed.stable_sort_by_key(|host| host.to_lowercase());
    if !renewed.is_empty() {
        briefing.result = format!("Renewed the certificates on {}", renewed.join(", "));
    }

    if !found.is_empty() && found.iter().all(|(_, certificates)| certificates.is_plain) {
        briefing.add_next_step("To enable TLS", enable::command());
    }

    // Configuration management has no copy of the certificates that etcd generates.
    if found.iter().any(|(_, certificates)| !certificates.due.is_empty()) {
        briefing.add_next_step(
            "If configuration management copies these certificates to the hosts, update them there before its next run.",
            "",
        );
    }
    briefing
}

impl Fact for CertificatesRenewal {
    type Output = Briefing;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "summarize the renewal of the certificates".to_owned()
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<Briefing, NotDone> {
        let found = inspect_each_host(context, &self.hosts, |on_host| self.select.evaluate(on_host, observations))?;
        Ok(write_briefing(&found))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::host::Renewed;

    fn due(short: &str, earlier: &str) -> DueCertificates {
        let file = Renewed { path: "/pki/server.crt".to_owned(), fingerprint: String::new(), key: None, names: vec![] };
        DueCertificates {
            due: vec![file],
            short: Some(short.to_owned()),
            earlier: Some(earlier.to_owned()),
            ..DueCertificates::default()
        }
    }

    #[test]
    fn each_kind_of_warning_appears_once() {
        let found = [("c", due("CA 1", "May")), ("a", due("CA 2", "June")), ("b", due("CA 1", "July"))];
        let briefing = write_briefing(&found);

        assert_eq!(briefing.warnings, ["CA 1; CA 2", "May"]);
        assert_eq!(briefing.result, "Renewed the certificates on a, b, c");
        assert_eq!(briefing.next_steps.len(), 1);
    }

    #[test]
    fn auto_tls_needs_no_next_step() {
        let auto_tls = DueCertificates { made: Some("/data/fixtures".to_owned()), ..DueCertificates::default() };
        let briefing = write_briefing(&[("a", DueCertificates::default()), ("b", auto_tls)]);

        assert_eq!(briefing.result, "Renewed the certificates on b");
        assert_eq!(briefing.next_steps, []);
    }

    #[test]
    fn nothing_is_said_if_nothing_is_due() {
        assert_eq!(write_briefing(&[("a", DueCertificates::default())]), Briefing::default());
    }
}
