//! A named cluster takes precedence over variables that select another one, because a shell may still export production
//! endpoints.

use super::choose::{LoadedInventory, matches_cluster};
use super::{ClusterEntry, Environment, Failure, Inputs, overrides};

/// The suffixes of variables that select the cluster and its connection.
const CLUSTER_VARIABLE_SUFFIXES: [&str; 9] =
    ["ENDPOINTS", "DISCOVERY_SRV", "DISCOVERY_SRV_NAME", "CACERT", "CERT", "KEY", "USER", "PASSWORD", "PASSWORD_FILE"];

/// The variables that apply to the selected cluster, and a note for each group that is ignored.
pub(super) fn effective_environment(
    inputs: &Inputs<'_>,
    loaded: &LoadedInventory,
) -> Result<(Environment, Vec<String>), Failure> {
    let mut effective = inputs.variables.clone();
    let mut notes = Vec::new();

    let (name, by, weaker) = match (&inputs.flags.cluster, inputs.variables.get("ETCDOPS_CLUSTER")) {
        (Some(name), _) => (name.as_str(), "--cluster", &["ETCDOPS", "ETCDCTL"][..]),
        (None, Some(name)) => (name, "$ETCDOPS_CLUSTER", &["ETCDCTL"][..]),
        (None, None) => return Ok((effective, notes)),
    };
    let Some(entry) = loaded.inventory.cluster(name) else {
        return Ok((effective, notes));
    };

    let flags = overrides::endpoints_from_flags(inputs)?;
    if let Some(given) = flags.filter(|given| inputs.flags.cluster.is_none() && !matches_cluster(given, entry)) {
        effective.remove("ETCDOPS_CLUSTER");
        notes.push(format!("Ignoring {by}: {} does not match cluster {name}.", given.origin()));
        return Ok((effective, notes));
    }

    for prefix in weaker {
        let Some(variable) = find_conflicting_variable(prefix, inputs, entry)? else {
            continue;
        };
        let variables = CLUSTER_VARIABLE_SUFFIXES.map(|what| format!("{prefix}_{what}"));
        let mut dropped = Vec::new();
        for variable in &variables {
            if effective.remove(variable) {
                dropped.push(format!("${variable}"));
            }
        }
        notes.push(format!(
            "Ignoring {}: {by} selects {name}, but {variable} points to another cluster.",
            dropped.join(", ")
        ));
    }
    Ok((effective, notes))
}

/// The variable with this prefix that selects another cluster than this one.
fn find_conflicting_variable(
    prefix: &str,
    inputs: &Inputs<'_>,
    entry: &ClusterEntry,
) -> Result<Option<String>, Failure> {
    if let Some(given) = overrides::endpoints_from_variables(prefix, inputs)? {
        return Ok((!matches_cluster(&given, entry)).then(|| given.origin().to_string()));
    }
    let variable = format!("{prefix}_DISCOVERY_SRV_NAME");
    let own = entry.discovery.as_ref().map(|discovery| discovery.name.as_deref());
    let other = own.is_some_and(|own| inputs.variables.get(&variable).is_some_and(|name| Some(name) != own));
    Ok(other.then(|| format!("${variable}")))
}

#[cfg(test)]
mod tests {
    use super::super::tests::Fixture;

    const INVENTORY: &str = "\
clusters:
  prod: {endpoints: [https://p1:2379, https://p2:2379]}
  staging: {endpoints: [https://s1:2379], tls: {ca: /staging-ca}}
  found: {discovery_srv: {domain: example.test, name: found}}
";

    /// The selected cluster's name, endpoints and CA, and the notes.
    fn resolve_cluster(
        variables: &[(&str, &str)],
        argv: &[&str],
    ) -> (String, Vec<String>, Option<String>, Vec<String>) {
        let settings = Fixture::new(INVENTORY).with(variables).resolve(argv).unwrap();
        let ca = settings.cluster.tls.ca.map(|path| path.display().to_string());
        (settings.cluster.name, settings.cluster.endpoints, ca, settings.notes)
    }

    #[test]
    fn a_named_cluster_overrides_exported_variables() {
        let production = [("ETCDCTL_ENDPOINTS", "https://p1:2379"), ("ETCDCTL_CACERT", "/prod-ca")];
        let by_name = [production[0], production[1], ("ETCDOPS_CLUSTER", "staging")];
        let ours = [("ETCDOPS_ENDPOINTS", "https://p1:2379"), ("ETCDOPS_CACERT", "/prod-ca")];
        for (variables, argv, by) in [
            (&production[..], &["--cluster", "staging"][..], "--cluster"),
            (&by_name, &[], "$ETCDOPS_CLUSTER"),
            (&ours, &["--cluster", "staging"], "--cluster"),
        ] {
            let (name, endpoints, ca, notes) = resolve_cluster(variables, argv);
            assert_eq!((name.as_str(), endpoints), ("staging", vec!["https://s1:2379".to_owned()]));
            assert_eq!(ca.as_deref(), Some("/staging-ca"));
            let (first, second) = (variables[0].0, variables[1].0);
            assert_eq!(
                notes,
                [format!(
                    "Ignoring ${first}, ${second}: {by} selects staging, but ${first} points to another cluster."
                )]
            );
        }
    }

    #[test]
    fn variables_of_the_named_cluster_apply() {
        let variables = [("ETCDCTL_ENDPOINTS", "https://p2:2379"), ("ETCDCTL_CACERT", "/prod-ca")];
        let (name, endpoints, ca, notes) = resolve_cluster(&variables, &["--cluster", "prod"]);
        assert_eq!((name.as_str(), endpoints), ("prod", vec!["https://p2:2379".to_owned()]));
        assert_eq!((ca.as_deref(), notes), (Some("/prod-ca"), Vec::new()));
    }

    #[test]
    fn endpoints_in_a_flag_override_a_cluster_name_in_a_variable() {
        let named = [("ETCDOPS_CLUSTER", "staging")];
        let (name, endpoints, ca, notes) = resolve_cluster(&named, &["--endpoints", "https://p1:2379"]);
        assert_eq!((name.as_str(), endpoints), ("prod", vec!["https://p1:2379".to_owned()]));
        assert_eq!(ca, None);
        assert!(notes[0].contains("Ignoring $ETCDOPS_CLUSTER"), "{notes:?}");
    }

    #[test]
    fn another_discovery_name_in_the_same_domain_is_another_cluster() {
        let world = Fixture::new(INVENTORY).with(&[("ETCDCTL_DISCOVERY_SRV_NAME", "prod")]);
        let global = Fixture::global(&["--cluster", "found"]);
        let loaded = super::super::load(&global, &world.process_env).unwrap();
        let inputs = super::Inputs { flags: &global, variables: &world.process_env.environment };
        let (left, notes) = super::effective_environment(&inputs, &loaded).unwrap();
        assert_eq!(left.get("ETCDCTL_DISCOVERY_SRV_NAME"), None);
        assert!(notes[0].contains("$ETCDCTL_DISCOVERY_SRV_NAME points to another cluster"), "{notes:?}");
    }
}
