//! The action `authorities.replacement`.

use serde::{Deserialize, Serialize};

use super::authorities_inspect::{AuthoritiesInspect, TrustedCas};
use super::inspect_each::{inspect_each_host, list_reachable_spares};
use crate::base::hint::etcdops;
use crate::op::Observations;
use crate::step::briefing::Briefing;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Decides which spare hosts get certificates from a new CA, and lists the work that follows. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AuthoritiesReplacement {
    /// The new CA, in PEM format.
    pub ca: String,
    /// The hosts without a member.
    #[schemars(extend("x-supplied" = "inventory.spare_hosts | names"))]
    pub spares: Vec<String>,
}

pub const KIND: ActionKind = ActionKind::fact::<AuthoritiesReplacement>("authorities.replacement");

#[derive(Debug, Default, Serialize, schemars::JsonSchema)]
pub struct Replacement {
    /// The spare hosts that have usable certificates.
    spares: Vec<String>,
    /// A warning about the spare hosts with unusable certificates. Empty if there are none.
    skipped: String,
    #[serde(flatten)]
    briefing: Briefing,
}

impl AuthoritiesReplacement {
    /// `reachable`: the spare hosts that could be inspected.
    fn plan_replacement(&self, cluster: &str, reachable: &[(&str, TrustedCas)]) -> Replacement {
        let ready = reachable.iter().filter(|(_, cas)| cas.ready);
        let spares = ready.map(|(host, _)| (*host).to_owned()).collect();

        let faults: Vec<&str> = reachable.iter().filter_map(|(_, cas)| cas.trouble.as_deref()).collect();
        let mut skipped = String::new();
        if !faults.is_empty() {
            skipped = format!("Spare hosts with unusable certificates are skipped: {}.", faults.join("; "));
        }

        let leaves_spare_behind = !faults.is_empty() || reachable.len() < self.spares.len();
        Replacement { spares, skipped, briefing: write_briefing(cluster, leaves_spare_behind) }
    }
}

/// A spare host that is left behind does not trust the new CA, so it could not join.
fn write_briefing(cluster: &str, leaves_spare_behind: bool) -> Briefing {
    let mut briefing = Briefing { result: format!("Switched {cluster} to the new CA"), ..Briefing::default() };
    if leaves_spare_behind {
        briefing
            .add_next_step("Before a skipped or unreachable spare host joins, fix it and run this command again.", "");
    }
    briefing.add_next_step("Give every client a certificate from the new CA. Both CAs are trusted for now.", "");
    briefing.add_next_step("If configuration management issues certificates, give it the new CA and its key.", "");
    briefing.add_next_step("Then stop trusting the old CA", etcdops("certs retire-ca"));
    briefing
}

impl Fact for AuthoritiesReplacement {
    type Output = Replacement;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "find the spare hosts that get certificates from the new CA".to_owned()
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<Replacement, NotDone> {
        let query = AuthoritiesInspect { add: Some(self.ca.clone()), spare: true, ..AuthoritiesInspect::default() };
        let hosts = list_reachable_spares(&self.spares, context, observations);
        let reachable = inspect_each_host(context, &hosts, |on_host| query.evaluate(on_host, observations))?;
        Ok(self.plan_replacement(&context.cluster.name, &reachable))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(reachable: &[(&str, TrustedCas)]) -> Replacement {
        let request = AuthoritiesReplacement { ca: String::new(), spares: vec!["a".to_owned(), "b".to_owned()] };
        request.plan_replacement("prod", reachable)
    }

    fn ready() -> TrustedCas {
        TrustedCas { ready: true, ..TrustedCas::default() }
    }

    fn advises_repair(replacement: &Replacement) -> bool {
        replacement.briefing.next_steps[0].text.starts_with("Before a skipped")
    }

    #[test]
    fn a_spare_host_without_certificates_needs_nothing() {
        let replacement = plan(&[("a", ready()), ("b", TrustedCas::default())]);

        assert_eq!(replacement.spares, ["a"]);
        assert_eq!(replacement.skipped, "");
        assert!(!advises_repair(&replacement));
    }

    #[test]
    fn a_spare_host_with_unusable_certificates_is_skipped() {
        let unusable = TrustedCas { trouble: Some("b: no key".to_owned()), ..TrustedCas::default() };
        let replacement = plan(&[("a", ready()), ("b", unusable)]);

        assert_eq!(replacement.spares, ["a"]);
        assert_eq!(replacement.skipped, "Spare hosts with unusable certificates are skipped: b: no key.");
        assert!(advises_repair(&replacement));
    }

    #[test]
    fn an_unreachable_spare_host_must_be_updated_later() {
        assert!(advises_repair(&plan(&[("a", ready())])));
    }
}
