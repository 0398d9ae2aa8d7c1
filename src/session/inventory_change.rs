//! The changed endpoints of the inventory after a change of members: a diff, written only on request.

use std::path::Path;

use futures_util::future::join_all;

use super::settings::Settings;
use super::{Context, Exit, Failure};
use crate::base::duration::Span;
use crate::cluster::host::ClusterConfig;
use crate::cluster::inventory::edit;
use crate::cluster::model::{Model, ModelMember};
use crate::cluster::url_policy::UrlPolicy;
use crate::engine::plan::types::Plan;
use crate::observe::{Depth, observe, see};
use crate::op::{Look, Observation};
use crate::transport::Transport;

/// Short: the run has just found out that these hosts do not answer.
const BRIEF: Span = Span::seconds(2);

/// What the inventory should say differently.
#[derive(Debug, Default, PartialEq, Eq)]
struct InventoryChange {
    /// Client URLs that have left the cluster.
    gone: Vec<String>,
    /// Client URLs that have joined it.
    new: Vec<String>,
    /// New voters that advertise no client URL that may be written.
    without_tls: Vec<String>,
    /// Hosts with another peer URL.
    peers: Vec<(String, String)>,
    /// Hosts that are permanently lost.
    lost: Vec<String>,
}

/// Whether the plan is one of the membership commands, or a runbook that reports the new members at its end.
fn changes_members(plan: &Plan) -> bool {
    const COMMANDS: [&str; 5] = ["add-member", "remove-member", "replace-member", "promote-member", "update-member"];
    COMMANDS.contains(&plan.runbook.as_str()) || plan.calls().any(|(_, call)| call.action.name == "members.tell")
}

/// After a run that ended well: shows what the inventory should say now; with `write`, writes it.
pub(crate) async fn after(
    context: &Context,
    settings: &Settings,
    transport: &dyn Transport,
    plan: &Plan,
    write: bool,
) -> Result<(), Failure> {
    let ui = &context.ui;
    if !changes_members(plan) {
        if write {
            ui.talk("The run changed no members: the inventory is as it was.");
        }
        return Ok(());
    }
    let Some(file) = &settings.file else {
        return if write { unknown(context, "the inventory", write, "it has no file".to_owned()) } else { Ok(()) };
    };
    let cluster = &plan.cluster;
    let seen = observe(cluster, transport, cluster.call_timeout, Depth::Brief).await;
    if !seen.member_list_known {
        return unknown(context, file, write, "no member gives the member list".to_owned());
    }
    let after = seen.model();
    let change = InventoryChange {
        lost: lost_hosts(plan, &after, transport).await,
        ..change(cluster, &UrlPolicy::of(&settings.cluster), &plan.baseline.model, &after)
    };
    for member in &change.without_tls {
        ui.warn(&format!("{member} advertises no https:// client URL, so it is not added to the endpoints in {file}"));
    }
    let text = match std::fs::read_to_string(file) {
        Ok(text) => text,
        Err(error) => return unknown(context, file, write, format!("{file} cannot be read: {error}")),
    };
    let edited = edited(&text, &cluster.name, &change).map_err(|why| {
        Failure::new(Exit::Failed, format!("the run is done, but {file} cannot be edited safely"))
            .cause(why)
            .hint("change the list of endpoints there by hand")
    })?;
    if edited == text {
        if write {
            ui.talk(&nothing_to_write(cluster, file));
        }
        return Ok(());
    }
    ui.talk(&edit::diff(file, &text, &edited));
    if !write {
        let write = format!("etcdops resume {} --write-inventory", plan.run);
        let text = format!("{file} is unchanged: edit it as shown, or run: {write}");
        ui.talk(&ui.with_cluster_flags(&text));
        return Ok(());
    }
    crate::base::files::replace(Path::new(file), edited.as_bytes())
        .map_err(|error| Failure::of(Exit::Failed, &error).hint("the run is done; edit the file as shown"))?;
    ui.talk(&format!("{file} is written."));
    Ok(())
}

/// Why a requested write was not made.
fn nothing_to_write(cluster: &ClusterConfig, file: &str) -> String {
    match &cluster.discovery {
        None => format!("{file} is right as it is: nothing to write."),
        Some(_) => {
            format!(
                "{file} finds the members by DNS and lists no endpoints: the records above must change, not the file."
            )
        }
    }
}

/// The new endpoints are unknown. A requested write must not appear successful.
fn unknown(context: &Context, file: &str, write: bool, why: String) -> Result<(), Failure> {
    const HINT: &str = "etcdops members shows the list; change the endpoints of the inventory by hand";
    if write {
        let what = format!("the run is done, but {file} is not written");
        return Err(Failure::new(Exit::Failed, what).cause(why).hint(HINT));
    }
    let text = format!("The new contents of {file} are unknown: {why}. {HINT}.");
    context.ui.talk(&context.ui.with_cluster_flags(&text));
    Ok(())
}

/// The text of the inventory with all changes.
fn edited(text: &str, cluster: &str, change: &InventoryChange) -> Result<String, String> {
    let mut text = edit::endpoints(text, cluster, &change.gone, &change.new)?;
    for (host, url) in &change.peers {
        text = edit::peer_url(&text, cluster, host, url)?;
    }
    for host in &change.lost {
        text = edit::without_host(&text, cluster, host)?;
    }
    Ok(text)
}

/// Hosts that the operator declared dead, that carry no member, and that do not answer.
async fn lost_hosts(plan: &Plan, after: &Model, transport: &dyn Transport) -> Vec<String> {
    let idle = plan.dead.iter().filter(|host| after.on_host(host).is_none());
    let asked = idle.map(async |host| {
        let seen = see(&Look::service(host), &plan.cluster, transport, BRIEF).await;
        matches!(seen, Observation::Blind(_)).then(|| host.clone())
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Every URL by which clients may know a member: the inventory's, and those that it advertises.
fn urls(cluster: &ClusterConfig, member: &ModelMember) -> Vec<String> {
    let host = member.host.as_deref().and_then(|name| cluster.host(name));
    let written = host.and_then(|host| host.client_url.clone());
    written.into_iter().chain(member.client_urls.clone()).collect()
}

fn change(cluster: &ClusterConfig, policy: &UrlPolicy, before: &Model, after: &Model) -> InventoryChange {
    let all =
        |model: &Model| -> Vec<String> { model.members.iter().flat_map(|member| urls(cluster, member)).collect() };
    let (was, is) = (all(before), all(after));
    // A learner serves no clients: it comes in when it votes.
    let voted: Vec<String> = before.voters().flat_map(|member| urls(cluster, member)).collect();
    let (mut new, mut without_tls) = (Vec::new(), Vec::new());
    for member in after.voters().filter(|member| !urls(cluster, member).iter().any(|url| voted.contains(url))) {
        let host = member.host.as_deref().and_then(|name| cluster.host(name));
        let written = policy.pick(host.and_then(|host| host.client_url.as_ref()));
        match written.or_else(|| policy.pick(&member.client_urls)) {
            Some(url) => new.push(url.to_owned()),
            None if member.client_urls.is_empty() => {}
            None => without_tls.push(member.name.clone()),
        }
    }
    // Members that left in an earlier run are also removed here, if that run did not write the inventory. A member whose host is unknown
    // might run on any host: then none is removed.
    let all_placed = after.members.iter().all(|member| member.host.is_some());
    let idle = cluster.hosts.iter().filter(|host| all_placed && after.on_host(&host.name).is_none());
    let mut gone: Vec<String> = was.into_iter().filter(|url| !is.contains(url)).collect();
    for url in idle.filter_map(|host| host.client_url.clone()) {
        if !gone.contains(&url) && !is.contains(&url) {
            gone.push(url);
        }
    }
    InventoryChange {
        new,
        without_tls,
        gone,
        lost: Vec::new(),
        peers: after.members.iter().filter_map(|member| peer(cluster, member)).collect(),
    }
}

/// The host's peer URL, if the inventory and etcd have different ones.
fn peer(cluster: &ClusterConfig, member: &ModelMember) -> Option<(String, String)> {
    let host = cluster.host(member.host.as_deref()?)?;
    let written = host.peer_url.as_deref()?.trim_end_matches('/');
    let [only] = member.peer_urls.as_slice() else {
        return None;
    };
    (only != written).then(|| (host.name.clone(), only.clone()))
}

#[cfg(test)]
mod tests {
    use super::{InventoryChange, UrlPolicy, edited, nothing_to_write};
    use crate::cluster::host::{ClusterConfig, Discovery, Host};
    use crate::cluster::model::{Model, ModelMember};

    fn change(cluster: &ClusterConfig, before: &Model, after: &Model) -> InventoryChange {
        super::change(cluster, &UrlPolicy::of(cluster), before, after)
    }

    fn cluster() -> ClusterConfig {
        let host = |number: u8| Host {
            client_url: Some(format!("http://etcd-{number}:2379")),
            peer_url: Some(format!("http://etcd-{number}:2380")),
            ..Host::named(&format!("etcd-{number}"))
        };
        ClusterConfig {
            hosts: (1..=4).map(host).collect(),
            ..crate::cluster::inventory::ClusterEntry::empty("c").config
        }
    }

    #[test]
    fn all_changes_are_made_together() {
        let text = "clusters:\n  c:\n    endpoints: [http://a:1, http://b:1]\n    hosts:\n      b: {}\n      d: {}\n";
        let change = InventoryChange {
            gone: vec!["http://b:1".to_owned()],
            new: vec!["http://d:1".to_owned()],
            lost: vec!["b".to_owned(), "unlisted".to_owned()],
            ..InventoryChange::default()
        };
        let edited = edited(text, "c", &change).unwrap();
        assert_eq!(edited, text.replace("//b:", "//d:").replace("      b: {}\n", ""));
    }

    #[test]
    fn a_requested_write_that_is_not_needed_is_explained() {
        let mut cluster = cluster();
        let said = |cluster: &ClusterConfig| nothing_to_write(cluster, "f.yaml");
        assert_eq!(said(&cluster), "f.yaml is right as it is: nothing to write.");
        cluster.discovery = Some(Discovery { domain: "example.org".to_owned(), name: None });
        assert!(said(&cluster).contains("by DNS"), "{}", said(&cluster));
    }

    /// Members that advertise addresses while the inventory has names.
    fn model(numbers: &[u8]) -> Model {
        let member = |number: &u8| ModelMember {
            id: None,
            name: format!("etcd-{number}"),
            host: Some(format!("etcd-{number}")),
            peer_urls: vec![format!("http://etcd-{number}:2380")],
            client_urls: vec![format!("http://10.0.0.{number}:2379")],
            learner: false,
            up: true,
            version: None,
        };
        Model { members: numbers.iter().map(member).collect(), ..Model::default() }
    }

    #[test]
    fn departed_urls_are_removed_and_new_ones_are_written_as_in_the_inventory() {
        let found = change(&cluster(), &model(&[1, 2, 3]), &model(&[1, 2, 4]));
        assert_eq!(found.new, ["http://etcd-4:2379"]);
        assert_eq!(found.gone, ["http://etcd-3:2379", "http://10.0.0.3:2379"]);
        let all = model(&[1, 2, 3, 4]);
        assert_eq!(change(&cluster(), &all, &all), InventoryChange::default());
        let later = change(&cluster(), &model(&[1, 2]), &model(&[1, 2, 4]));
        assert_eq!(later.gone, ["http://etcd-3:2379"], "it left in an earlier run");
        let mut learning = model(&[1, 2, 4]);
        learning.members[2].learner = true;
        assert_eq!(change(&cluster(), &model(&[1, 2]), &learning).new, [""; 0]);
        assert_eq!(change(&cluster(), &learning, &model(&[1, 2, 4])).new, ["http://etcd-4:2379"]);
        let mut moved = model(&[1, 2]);
        moved.members[1].peer_urls = vec!["http://etcd-2:2390".to_owned()];
        assert_eq!(
            change(&cluster(), &model(&[1, 2]), &moved).peers,
            [("etcd-2".to_owned(), "http://etcd-2:2390".to_owned())]
        );
    }

    #[test]
    fn a_tls_inventory_gets_no_plain_endpoint() {
        let own = ClusterConfig { endpoints: vec!["https://etcd-1:2379".to_owned()], ..ClusterConfig::default() };
        let mut after = model(&[1, 2, 3]);
        after.members[1].client_urls.push("https://10.0.0.2:2379".to_owned());
        // The cluster of a saved plan may have the advertised http:// URLs as those of its hosts.
        for planned in [own.clone(), cluster()] {
            let found = super::change(&planned, &UrlPolicy::of(&own), &model(&[1]), &after);
            assert_eq!(found.new, ["https://10.0.0.2:2379"]);
            assert_eq!(found.without_tls, ["etcd-3"]);
        }
    }
}
