//! The action `authorities.retirement`.

use serde::{Deserialize, Serialize};

use super::authorities_inspect::{AuthoritiesInspect, TrustedCas};
use super::inspect_each::{inspect_each_host, list_distinct, list_reachable_spares};
use crate::base::hint::etcdops;
use crate::op::Observations;
use crate::step::briefing::Briefing;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Summarizes which CAs the hosts can stop trusting, or why all are still needed. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AuthoritiesRetirement {
    /// Client certificates in PEM format. Their CAs stay trusted.
    #[serde(default)]
    pub clients: Vec<String>,
    /// The hosts of all members.
    #[schemars(extend("x-supplied" = "cluster.hosts | names"))]
    pub hosts: Vec<String>,
    /// The hosts without a member.
    #[schemars(extend("x-supplied" = "inventory.spare_hosts | names"))]
    pub spares: Vec<String>,
}

pub const KIND: ActionKind = ActionKind::fact::<AuthoritiesRetirement>("authorities.retirement");

#[derive(Debug, Default, Serialize, schemars::JsonSchema)]
pub struct Retirement {
    /// At least one CA is dropped.
    changes: bool,
    /// If several CAs are trusted and none is dropped, which certificates each has issued.
    uses: String,
    #[serde(flatten)]
    briefing: Briefing,
}

fn summarize_retirement(members: &[(&str, TrustedCas)], spares: &[(&str, TrustedCas)]) -> Retirement {
    let changed = members.iter().chain(spares).filter(|(_, cas)| cas.changed);
    let dropped = list_distinct(changed.map(|(_, cas)| cas.dropped.as_str())).join(" or ");
    let mut retirement = Retirement { changes: !dropped.is_empty(), ..Retirement::default() };
    let briefing = &mut retirement.briefing;

    if !retirement.changes {
        retirement.uses = list_distinct(members.iter().map(|(_, cas)| cas.uses.as_str())).join("; ");
    }
    if !retirement.uses.is_empty() {
        let renew = etcdops("certs renew").args(["--client", "--ca-key"]).placeholder("FILE");
        briefing.add_next_step("To move the hosts to a new CA", etcdops("certs replace-ca"));
        briefing.add_next_step("To move this machine's client certificate to it", renew);
    }

    let stale_keys: Vec<&str> = members.iter().filter_map(|(_, cas)| cas.stale_key.as_deref()).collect();
    if !stale_keys.is_empty() {
        let text = format!(
            "Replace {} with the key of the new CA, or delete it. An installer that signs with the old key fails.",
            stale_keys.join(", ")
        );
        briefing.add_next_step(text, "");
    }

    if retirement.changes {
        briefing.warn(format!(
            "Client certificates issued by the CA \"{dropped}\" will be rejected. Give every client a certificate \
             from another CA."
        ));
        briefing.add_next_step("Remove the old CA from configuration management before its next run.", "");
        briefing.result = format!("Stopped trusting the CA \"{dropped}\"");
    }
    retirement
}

impl Fact for AuthoritiesRetirement {
    type Output = Retirement;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "find the CAs that are no longer in use".to_owned()
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<Retirement, NotDone> {
        let of_member =
            AuthoritiesInspect { add: None, drop_unused: true, clients: self.clients.clone(), spare: false };
        let of_spare = AuthoritiesInspect { spare: true, ..of_member.clone() };
        let spare_hosts = list_reachable_spares(&self.spares, context, observations);

        let members = inspect_each_host(context, &self.hosts, |on_host| of_member.evaluate(on_host, observations));
        let spares = inspect_each_host(context, &spare_hosts, |on_host| of_spare.evaluate(on_host, observations));
        Ok(summarize_retirement(&members?, &spares?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dropping(ca: &str) -> TrustedCas {
        TrustedCas { changed: true, dropped: ca.to_owned(), ..TrustedCas::default() }
    }

    fn using(uses: &str) -> TrustedCas {
        TrustedCas { uses: uses.to_owned(), ..TrustedCas::default() }
    }

    #[test]
    fn the_warning_names_each_dropped_ca_once() {
        let members = [("a", dropping("old")), ("b", dropping("old")), ("c", using("two CAs"))];
        let retirement = summarize_retirement(&members, &[("d", dropping("older"))]);

        assert!(retirement.changes);
        assert_eq!(retirement.uses, "");
        assert!(retirement.briefing.warnings[0].contains("the CA \"old or older\""), "{retirement:?}");
    }

    #[test]
    fn cas_that_are_all_in_use_are_explained() {
        let retirement = summarize_retirement(&[("a", using("")), ("b", using("both")), ("c", using("both"))], &[]);

        assert!(!retirement.changes);
        assert_eq!(retirement.uses, "both");
        let commands: Vec<&str> = retirement.briefing.next_steps.iter().map(|step| step.command.as_str()).collect();
        assert_eq!(commands, ["etcdops certs replace-ca", "etcdops certs renew --client --ca-key FILE"]);
    }

    #[test]
    fn a_single_ca_needs_no_advice() {
        assert_eq!(summarize_retirement(&[("a", using(""))], &[]).briefing, Briefing::default());
    }

    #[test]
    fn the_key_of_a_dropped_ca_must_be_replaced() {
        let with_key = TrustedCas { stale_key: Some("a:/pki/ca.key".to_owned()), ..dropping("old") };
        let retirement = summarize_retirement(&[("a", with_key)], &[]);

        assert!(retirement.briefing.next_steps[0].text.starts_with("Replace a:/pki/ca.key with"), "{retirement:?}");
    }
}
