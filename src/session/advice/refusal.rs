//! Turns planning refusals and invalid flags into command errors.

use crate::base::hint::Hint;
use crate::base::suggest::{closest_host, closest_match};
use crate::cluster::host::ClusterConfig;
use crate::engine::plan::request::Refusal;
use crate::engine::registry::list_acceptable_checks;
use crate::engine::runbook::embedded::is_built_in;
use crate::procedures::certs::checks::ca_key;
use crate::procedures::recovery::checks::dead;
use crate::session::input::act_options::ActOptions;
use crate::session::{Exit, Failure};

/// Refuses values of `--dead` and `--accept` that name no host or check.
pub(crate) fn check_dead_and_accept_flags(options: &ActOptions, cluster: &ClusterConfig) -> Result<(), Failure> {
    check_hosts("--dead", &options.dead, cluster)?;
    let checks: Vec<&str> = list_acceptable_checks().map(|(name, _)| name).collect();
    if let Some(unknown) = options.accept.iter().find(|name| !checks.contains(&name.as_str())) {
        return Err(Failure::usage(format!("cannot use --accept {unknown}: no such check can be overridden"))
            .cause(format!("valid names: {}", checks.join(", ")))
            .maybe_hint(closest_match(unknown, checks).map(|near| format!("did you mean `--accept {near}`?"))));
    }
    Ok(())
}

/// Refuses the values of a flag that are not hosts of the inventory.
pub(crate) fn check_hosts(flag: &str, names: &[String], cluster: &ClusterConfig) -> Result<(), Failure> {
    let hosts: Vec<&str> = cluster.hosts.iter().map(|host| host.name.as_str()).collect();
    let Some(unknown) = names.iter().find(|name| !hosts.contains(&name.as_str())) else { return Ok(()) };
    Err(Failure::usage(format!("cannot use {flag} {unknown}: host not found in the inventory"))
        .cause(format!("hosts: {}", hosts.join(", ")))
        .maybe_hint(closest_host(unknown, hosts).map(|near| format!("did you mean `{flag} {near}`?"))))
}

/// The error for a runbook that cannot be planned, without the refusals that may only follow from another.
pub fn failure_from_refusals(runbook: &str, refusals: &[Refusal]) -> Failure {
    let exit = if refusals.iter().all(|refusal| refusal.is_usage_error) { Exit::Usage } else { Exit::Refused };
    let goal = describe_goal(runbook, refusals.first().map_or("", |refusal| &refusal.detail.title));
    let refusals = select_root_causes(refusals);
    let shown = hide_checks_after_skipped_runbook(&refusals);
    let reasons = deduplicate(shown.iter().map(|refusal| describe_refusal(refusal)));

    let mut failure = describe_reasons(exit, &goal, &reasons);
    if let Some(first) = refusals.first() {
        failure.causes.extend(first.detail.failed_queries.clone());
    }
    if exit == Exit::Refused {
        failure = failure.cause("nothing was changed");
    }

    failure.findings.unfit_hosts = refusals.iter().flat_map(|refusal| refusal.detail.unfit_hosts.clone()).collect();
    let mut failed_checks = refusals.iter().filter_map(|refusal| refusal.detail.check.as_ref());
    failure.findings.is_dead_host_alive = failed_checks.any(|check| check.name == dead::KIND.name);
    failure.findings.lacks_only_ca_key = !refusals.is_empty() && refusals.iter().copied().all(is_about_ca_key);

    let mut hint = Hint::merge(shown.iter().filter_map(|refusal| refusal.hint.clone()));
    let flags = deduplicate(shown.iter().filter_map(|refusal| Some(format!("--accept {}", refusal.accept.as_ref()?))));
    if !flags.is_empty() {
        hint = hint.or_at_own_risk(format!("to override at your own risk, add: {}", flags.join(" ")));
    }
    failure.maybe_hint(Some(hint).filter(|hint| !hint.is_empty()))
}

fn is_about_ca_key(refusal: &Refusal) -> bool {
    refusal.detail.check.as_ref().is_some_and(|check| check.name == ca_key::KIND.name)
}

/// A single reason is the message. Several reasons are listed below it.
fn describe_reasons(exit: Exit, goal: &str, reasons: &[Reason]) -> Failure {
    if let [reason] = reasons {
        let mut failure = Failure::new(exit, format!("cannot {goal}: {}", reason.headline));
        failure.causes = [reason.items.as_slice(), &reason.details].concat();
        failure.findings.essential_causes.clone_from(&reason.items);
        return failure;
    }

    let mut failure = Failure::new(exit, format!("cannot {goal}: {} problems found", reasons.len()));
    let indent = |line: &String| format!("  {line}");
    for reason in reasons {
        let mut essential = vec![format!("- {}", reason.headline)];
        essential.extend(reason.items.iter().map(indent));

        failure.causes.extend_from_slice(&essential);
        failure.causes.extend(reason.details.iter().map(indent));
        failure.findings.essential_causes.extend(essential);
    }
    failure
}

/// Reports a loss of quorum once: without the runbook's own quorum guard, and without the refusals that follow from it.
fn select_root_causes(refusals: &[Refusal]) -> Vec<&Refusal> {
    let Some(outage) = refusals.iter().position(|refusal| refusal.detail.loses_quorum) else {
        return refusals.iter().collect();
    };
    let is_quorum_guard =
        |refusal: &Refusal| refusal.detail.check.is_some() && refusal.accept.as_deref() == Some("quorum");
    refusals[..=outage].iter().filter(|refusal| !is_quorum_guard(refusal)).collect()
}

/// For example, a member whose removal was skipped still has the name that its replacement needs.
fn hide_checks_after_skipped_runbook<'a>(refusals: &[&'a Refusal]) -> Vec<&'a Refusal> {
    let mut shown = Vec::new();
    let mut follows_skip = false;

    for &refusal in refusals {
        follows_skip |= refusal.detail.skips_runbook;
        if !follows_skip || refusal.detail.check.is_none() {
            shown.push(refusal);
        }
    }
    shown
}

/// The phrase that follows "cannot". Only built-in runbooks are known to have titles that start with a verb.
fn describe_goal(runbook: &str, title: &str) -> String {
    // A title may end with a list of members, which is empty if none is up.
    let mut letters = title.trim_end().chars();
    match letters.next().filter(|_| is_built_in(runbook)) {
        Some(first) => first.to_lowercase().chain(letters).collect(),
        None => format!("run {runbook}"),
    }
}

#[derive(PartialEq)]
struct Reason {
    headline: String,
    /// The lines that the headline announces with a colon.
    items: Vec<String>,
    details: Vec<String>,
}

fn describe_refusal(refusal: &Refusal) -> Reason {
    let check = refusal.detail.check.as_ref();
    let text = check.map_or(&refusal.reason, |check| &check.found);
    let mut lines = text.lines().map(str::to_owned);
    let headline = lines.next().unwrap_or_default();
    let items = if headline.ends_with(':') { lines.by_ref().collect() } else { Vec::new() };

    let mut details: Vec<String> = lines.collect();
    if let Some(check) = check {
        details.push(format!("required: {}", check.required));
    }
    if refusal.detail.in_runbook && refusal.detail.is_custom {
        details.push(format!("in step `{}` of the runbook", refusal.location));
    }
    Reason { headline, items, details }
}

fn deduplicate<T: PartialEq>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut kept = Vec::new();
    for item in items {
        if !kept.contains(&item) {
            kept.push(item);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::inventory::ClusterEntry;
    use crate::engine::plan::request::RefusalDetail;

    fn refusal(reason: &str, hint: Option<&str>) -> Refusal {
        Refusal {
            hint: hint.map(Hint::text),
            accept: Some("disk".to_owned()),
            detail: Box::new(RefusalDetail { title: "Restart a".to_owned(), ..RefusalDetail::default() }),
            ..Refusal::at("each[a]/restart", reason)
        }
    }

    #[test]
    fn each_reason_and_each_hint_is_shown_once() {
        let (one, two) = (refusal("a is full", Some("free a")), refusal("b is full", Some("free b")));
        let failure = failure_from_refusals("restart", &[one.clone(), two, one.clone()]);
        assert_eq!(failure.message, "cannot restart a: 2 problems found");
        assert_eq!(failure.causes, ["- a is full", "- b is full", "nothing was changed"]);
        assert_eq!(
            failure.hint_text().as_deref(),
            Some("free a\nfree b\nto override at your own risk, add: --accept disk")
        );
        assert_eq!(failure_from_refusals("mine", &[one.clone(), one]).message, "cannot run mine: a is full");
    }

    #[test]
    fn essential_causes_are_the_problems_and_the_lines_that_they_announce() {
        let full = refusal("a is full\n/var is the largest directory", None);
        let by_hand = refusal("change on b:\nA=1\nB=2", None);
        let findings = |refusals: &[&Refusal]| {
            let refusals: Vec<Refusal> = refusals.iter().copied().cloned().collect();
            failure_from_refusals("restart", &refusals).findings.essential_causes.join("\n")
        };

        assert_eq!(findings(&[&full]), "");
        assert_eq!(findings(&[&by_hand]), "A=1\nB=2");
        assert_eq!(findings(&[&by_hand, &full]), "- change on b:\n  A=1\n  B=2\n- a is full");
    }

    #[test]
    fn an_unknown_guard_is_a_usage_error() {
        let cluster = ClusterEntry::empty("c").config;
        let accepting = |name: &str| {
            check_dead_and_accept_flags(
                &ActOptions { accept: vec![name.to_owned()], ..ActOptions::default() },
                &cluster,
            )
        };
        assert_eq!(accepting("quorum"), Ok(()));
        let failure = accepting("qourum").unwrap_err();
        assert_eq!(failure.exit, Exit::Usage);
        assert_eq!(failure.hint_text().as_deref(), Some("did you mean `--accept quorum`?"));
    }
}
