//! Resolves the host arguments of a command.

use crate::base::hint::etcdops;
use crate::base::suggest::closest_host;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member::Member;
use crate::session::Failure;
use crate::session::last_known::remembered::read_last_record;
use crate::session::settings::Settings;

/// Returns the named hosts, or all hosts if none is named.
pub(crate) fn select_hosts(settings: &Settings, named: &[String]) -> Result<Vec<Host>, Failure> {
    let cluster = &settings.cluster;
    if cluster.hosts.is_empty() {
        return Err(Failure::usage("the inventory has no hosts for this cluster").hint(etcdops("config show")));
    }

    let members = read_last_record(&cluster.name).map_or_default(|record| record.members);
    let named: Vec<String> = named.iter().map(|name| resolve_host_name(cluster, &members, name).to_owned()).collect();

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

/// Also accepts the unique name of a member, because `health` shows those names and they may differ from the hosts'.
fn resolve_host_name<'a>(cluster: &'a ClusterConfig, members: &[Member], name: &'a str) -> &'a str {
    if cluster.host(name).is_some() {
        return name;
    }

    let matching: Vec<&Member> = members.iter().filter(|member| member.name == name).collect();
    let [member] = matching.as_slice() else { return name };
    cluster.host_of_member(member).map_or(name, |host| &host.name)
}
