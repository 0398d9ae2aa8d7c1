//! Resolves the host arguments of a command.

use crate::base::suggest::closest_host;
use crate::cluster::host::Host;
use crate::session::Failure;
use crate::session::remembered::last_record;
use crate::session::settings::Settings;

/// Returns the named hosts, or all hosts if none is named.
pub(crate) fn select_hosts(settings: &Settings, named: &[String]) -> Result<Vec<Host>, Failure> {
    let cluster = &settings.cluster;
    if cluster.hosts.is_empty() {
        return Err(Failure::usage("the inventory has no hosts for this cluster").hint("etcdops config show"));
    }
    // `health` shows members by their names, which may differ from those of their hosts.
    let members = last_record(&cluster.name).map(|record| record.members).unwrap_or_default();
    let host_of = |name: &String| {
        let mut called = members.iter().filter(|member| member.name == *name);
        let member = called.next().filter(|_| cluster.host(name).is_none() && called.next().is_none());
        member.and_then(|member| cluster.host_of_member(member)).map_or_else(|| name.clone(), |host| host.name.clone())
    };
    let named: Vec<String> = named.iter().map(host_of).collect();
    let known: Vec<&str> = cluster.hosts.iter().map(|host| host.name.as_str()).collect();
    if let Some(unknown) = named.iter().find(|name| !known.contains(&name.as_str())) {
        let failure = Failure::usage(format!("host `{unknown}` not found in cluster {}", cluster.name));
        return Err(match closest_host(unknown, known.iter().copied()) {
            Some(name) => failure.hint(format!("did you mean `{name}`?")),
            None => failure.hint(format!("available hosts: {}", known.join(", "))),
        });
    }
    let is_chosen = |host: &&Host| named.is_empty() || named.contains(&host.name);
    Ok(cluster.hosts.iter().filter(is_chosen).cloned().collect())
}
