//! Refusals before there is a plan, in the words of the command line.

use super::Failure;
use super::act_options::ActOptions;
use crate::base::nearest::nearest;
use crate::cluster::host::ClusterConfig;
use crate::engine::plan::request::Refusal;
use crate::engine::registry::acceptable;

/// Refuses hosts and guards that do not exist.
pub(super) fn check_names(options: &ActOptions, cluster: &ClusterConfig) -> Result<(), Failure> {
    let hosts: Vec<&str> = cluster.hosts.iter().map(|host| host.name.as_str()).collect();
    let guards: Vec<&str> = acceptable().map(|(name, _)| name).collect();
    let guard = format!("guard; these can be accepted: {}", guards.join(", "));
    for (flag, given, known, what) in [
        ("--dead", &options.dead, hosts, "host in the inventory"),
        ("--accept", &options.accept, guards, guard.as_str()),
    ] {
        if let Some(unknown) = given.iter().find(|name| !known.contains(&name.as_str())) {
            let near = nearest(unknown, known.iter().copied());
            return Err(Failure::usage(format!("{flag} {unknown}: there is no such {what}"))
                .maybe_hint(near.map(|near| format!("did you mean `{flag} {near}`?"))));
        }
    }
    Ok(())
}

/// All refusals at once: what was found, why that is dangerous, and the next command.
pub(super) fn refusals_failure(refusals: &[Refusal]) -> Failure {
    let usage = refusals.iter().all(|refusal| refusal.usage);
    let mut failure =
        if usage { Failure::usage("invalid parameters") } else { Failure::refused("refused; nothing was changed") };
    let mut hints: Vec<&str> = refusals.iter().filter_map(|refusal| refusal.hint.as_deref()).collect();
    hints.dedup();
    for refusal in refusals {
        let at = if refusal.at.is_empty() { String::new() } else { format!("{}: ", refusal.at) };
        let accept =
            refusal.accept.as_ref().map(|name| format!(" (--accept {name} asks for your typed consent instead)"));
        failure = failure.cause(format!("{at}{}{}", refusal.why, accept.unwrap_or_default()));
        // A single hint is at the end; several are each shown with their purpose.
        if let Some(hint) = refusal.hint.as_ref().filter(|_| hints.len() > 1) {
            failure = failure.cause(format!("  -> {}", hint.replace('\n', "\n     ")));
        }
    }
    match hints.as_slice() {
        [only] => failure.hint((*only).to_owned()),
        _ => failure,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::inventory::ClusterEntry;
    use crate::session::Exit;

    fn refusal(why: &str, hint: Option<&str>) -> Refusal {
        Refusal {
            at: "requires disk".to_owned(),
            why: why.to_owned(),
            hint: hint.map(str::to_owned),
            accept: Some("disk".to_owned()),
            usage: false,
        }
    }

    #[test]
    fn each_refusal_is_reported_with_its_own_hint() {
        let (one, two) = (refusal("a is full", Some("free a")), refusal("b is full", Some("free b:\nrm b")));
        let told = refusals_failure(&[one.clone(), two, refusal("c is odd", None)]);
        let accept = "(--accept disk asks for your typed consent instead)";
        assert_eq!(
            told.causes,
            [
                format!("requires disk: a is full {accept}"),
                "  -> free a".to_owned(),
                format!("requires disk: b is full {accept}"),
                "  -> free b:\n     rm b".to_owned(),
                format!("requires disk: c is odd {accept}"),
            ]
        );
        assert_eq!(told.hint, None);
        assert_eq!(refusals_failure(&[one.clone(), one]).hint.as_deref(), Some("free a"));
    }

    #[test]
    fn an_unknown_guard_is_a_usage_error() {
        let cluster = ClusterEntry::empty("c").config;
        let accepting =
            |name: &str| check_names(&ActOptions { accept: vec![name.to_owned()], ..ActOptions::default() }, &cluster);
        assert_eq!(accepting("quorum"), Ok(()));
        let failure = accepting("qourum").unwrap_err();
        assert_eq!(failure.exit, Exit::Usage);
        assert_eq!(failure.hint.as_deref(), Some("did you mean `--accept quorum`?"));
    }
}
