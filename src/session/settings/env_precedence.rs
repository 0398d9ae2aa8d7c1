//! A named cluster takes precedence over variables that select another one, because a shell may still export production
//! endpoints.

use super::choose::{LoadedInventory, matches_cluster};
use super::{ClusterEntry, Environment, Failure, Inputs, overrides};

/// The suffixes of variables that select the cluster and its connection.
const CLUSTER_VARIABLE_SUFFIXES: [&str; 9] =
    ["ENDPOINTS", "DISCOVERY_SRV", "DISCOVERY_SRV_NAME", "CACERT", "CERT", "KEY", "USER", "PASSWORD", "PASSWORD_FILE"];

/// The variables that apply to the selected cluster.
pub(super) struct EffectiveEnvironment {
    pub(super) variables: Environment,
    /// One for each group of variables that is ignored.
    pub(super) notes: Vec<String>,
}

pub(super) fn drop_conflicting_variables(
    inputs: &Inputs<'_>,
    loaded: &LoadedInventory,
) -> Result<EffectiveEnvironment, Failure> {
    let mut effective = EffectiveEnvironment { variables: inputs.variables.clone(), notes: Vec::new() };

    let (name, selector, weaker_prefixes) = match (&inputs.flags.cluster, inputs.variables.get("ETCDOPS_CLUSTER")) {
        (Some(name), _) => (name.as_str(), "--cluster", &["ETCDOPS", "ETCDCTL"][..]),
        (None, Some(name)) => (name, "$ETCDOPS_CLUSTER", &["ETCDCTL"][..]),
        (None, None) => return Ok(effective),
    };
    let Some(entry) = loaded.inventory.cluster(name) else {
        return Ok(effective);
    };

    let flags = overrides::parse_endpoint_flags(inputs)?;
    if let Some(given) = flags.filter(|given| inputs.flags.cluster.is_none() && !matches_cluster(given, entry)) {
        effective.variables.remove("ETCDOPS_CLUSTER");
        effective.notes.push(format!("Ignoring {selector}: {} does not match cluster {name}.", given.origin()));
        return Ok(effective);
    }

    for prefix in weaker_prefixes {
        let Some(variable) = find_conflicting_variable(prefix, inputs, entry)? else {
            continue;
        };
        let variables = CLUSTER_VARIABLE_SUFFIXES.map(|suffix| format!("{prefix}_{suffix}"));
        let mut dropped = Vec::new();
        for variable in &variables {
            if effective.variables.get(variable).is_some() {
                dropped.push(format!("${variable}"));
            }
            effective.variables.remove(variable);
        }
        effective.notes.push(format!(
            "Ignoring {}: {selector} selects {name}, but {variable} points to another cluster.",
            dropped.join(", ")
        ));
    }
    Ok(effective)
}

/// The variable with this prefix that selects another cluster than this one.
fn find_conflicting_variable(
    prefix: &str,
    inputs: &Inputs<'_>,
    entry: &ClusterEntry,
) -> Result<Option<String>, Failure> {
    if let Some(given) = overrides::parse_endpoint_variables(prefix, inputs)? {
        return Ok((!matches_cluster(&given, entry)).then(|| given.origin().to_string()));
    }
    let variable = format!("{prefix}_DISCOVERY_SRV_NAME");
    let own = entry.discovery.as_ref().map(|discovery| discovery.name.as_deref());
    let names_other_cluster =
        own.is_some_and(|own| inputs.variables.get(&variable).is_some_and(|name| Some(name) != own));
    Ok(names_other_cluster.then(|| format!("${variable}")))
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
        let fixture = Fixture::new(INVENTORY).with(&[("ETCDCTL_DISCOVERY_SRV_NAME", "prod")]);
        let global = Fixture::global(&["--cluster", "found"]);
        let loaded = super::super::load_inventory(&global, &fixture.process_env).unwrap();
        let inputs = super::Inputs { flags: &global, variables: &fixture.process_env.environment };
        let super::EffectiveEnvironment { variables, notes } =
            super::drop_conflicting_variables(&inputs, &loaded).unwrap();
        assert_eq!(variables.get("ETCDCTL_DISCOVERY_SRV_NAME"), None);
        assert!(notes[0].contains("$ETCDCTL_DISCOVERY_SRV_NAME points to another cluster"), "{notes:?}");
    }
}
