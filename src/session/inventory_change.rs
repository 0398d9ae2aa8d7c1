//! Updates the inventory after a membership change, if the operator requests or confirms it.

pub(crate) mod new_host;
pub(crate) mod tls;

use std::path::Path;

use super::settings::Settings;
use super::{Context, Exit, Failure, runs};
use crate::base::diff::diff_lines;
use crate::base::duration::Span;
use crate::base::files::{can_replace, replace};
use crate::base::hint::{Hint, etcdops};
use crate::base::join::join_all;
use crate::base::quote::quote;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::inventory::edit;
use crate::cluster::model::{Model, ModelMember};
use crate::cluster::url_policy::UrlPolicy;
use crate::engine::plan::summary::NextStep;
use crate::engine::plan::types::Plan;
use crate::engine::run::left_behind;
use crate::observe::{Depth, execute_query, observe};
use crate::op::{Observation, Query};
use crate::procedures::certs::enable;
use crate::procedures::health::unfenced;
use crate::step::Effects;
use crate::transport::Transport;
use crate::ui::can_prompt;
use crate::ui::prompt::Prompt;

/// The timeout is short because the run has just found these hosts unreachable.
const DEAD_HOST_TIMEOUT: Span = Span::seconds(2);

/// The edits that bring the inventory up to date.
#[derive(Debug, Default, PartialEq, Eq)]
struct InventoryChange {
    /// Client URLs that have left the cluster.
    removed_urls: Vec<String>,
    /// Client URLs that have joined it.
    added_urls: Vec<String>,
    /// New voters that are left out because they advertise no https:// client URL.
    without_tls: Vec<String>,
    /// The hosts whose peer URL has changed, with the new URL.
    peer_urls: Vec<(String, String)>,
    /// Hosts that are permanently lost.
    lost_hosts: Vec<String>,
    /// Hosts that must stay in the inventory, even without an endpoint.
    kept_hosts: Vec<Host>,
}

/// How an outdated inventory is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpdateMode {
    Write,
    /// The run has ended earlier, so the write is the only task of this command.
    WriteOnly,
    Ask,
    /// Show the diff and leave the update as a next step.
    Suggest,
    /// Another run of the same command follows, which reports the result and updates the inventory.
    Later,
}

impl UpdateMode {
    /// The mode for `--write-inventory` and `--yes`.
    pub(crate) fn from_flags(write: bool, yes: bool) -> Self {
        if write {
            Self::Write
        } else if yes || !can_prompt() {
            Self::Suggest
        } else {
            Self::Ask
        }
    }

    fn is_write_requested(self) -> bool {
        matches!(self, Self::Write | Self::WriteOnly)
    }
}

/// Whether the plan is a membership command, a recovery without some hosts, or a runbook that reports the new members at its end.
fn changes_members(plan: &Plan) -> bool {
    const COMMANDS: [&str; 5] = ["add-member", "remove-member", "replace-member", "promote-member", "update-member"];
    let leaves_hosts_out = left_behind::replaces_cluster(plan) && !plan.dead.is_empty();
    COMMANDS.contains(&plan.runbook.as_str()) || leaves_hosts_out || plan.has_effect(Effects::reports_members)
}

/// Brings the inventory in line with the member list after a successful run. Returns the next step if it stays outdated.
pub(crate) async fn update_after_run(
    context: &Context,
    settings: &Settings,
    transport: &dyn Transport,
    plan: &Plan,
    update: UpdateMode,
) -> Result<Option<NextStep>, Failure> {
    let ui = &context.ui;
    let cluster = &plan.cluster;

    if cluster.statefulset.is_some() {
        // The inventory does not list the pods.
        return Ok(None);
    }
    if plan.runbook == enable::RUNBOOK {
        return Box::pin(tls::switch_to_tls(context, settings, plan, update)).await;
    }
    if !changes_members(plan) {
        if update.is_write_requested() {
            ui.eprint("The run changed no members, so the inventory is unchanged.");
        }
        return Ok(None);
    }

    let (observed, leftovers) = tokio::join!(
        observe(cluster, transport, cluster.call_timeout, Depth::Brief),
        runs::query_leftovers(cluster, &plan.dead, transport)
    );
    let Some(file) = &settings.file else {
        if update.is_write_requested() {
            return require_manual_edit("the inventory", update, "there is no inventory file");
        }
        return Ok(None);
    };
    if !observed.member_list_known {
        return require_manual_edit(file, update, "no member returned the member list");
    }
    let text = match std::fs::read_to_string(file) {
        Ok(text) => text,
        Err(error) => return require_manual_edit(file, update, &format!("failed to read it: {error}")),
    };

    let after = observed.model();
    let written = edit::read_cluster(&text, &cluster.name).unwrap_or_default();
    let runs = runs::LocalRuns::read_known(context, cluster).with_leftovers(cluster, &observed, &leftovers);
    let mut unfenced: Vec<String> = unfenced::recorded(&runs).iter().map(|open| open.entry.host.clone()).collect();
    unfenced.retain(|host| after.on_host(host).is_none());
    let change = InventoryChange {
        lost_hosts: find_lost_hosts(plan, &after, &unfenced, transport).await,
        kept_hosts: list_kept_hosts(&written, cluster, &after, &unfenced),
        ..compute_change(cluster, &UrlPolicy::of(&settings.cluster), &written.endpoints, &plan.baseline.model, &after)
    };
    for member in &change.without_tls {
        ui.warn(&format!("{member} advertises no https:// client URL, so it is not added to the endpoints in {file}"));
    }

    let edited = match apply_change(&text, &cluster.name, &change) {
        Ok(edited) => edited,
        Err(reason) => return require_manual_edit(file, update, &reason),
    };
    if edited == text {
        if update.is_write_requested() {
            ui.eprint(&describe_skipped_write(cluster, file));
        }
        return Ok(None);
    }

    save_edit(context, plan, file, &text, &edited, update).await
}

/// Shows, offers or writes the edited inventory. Only a write that `--write-inventory` has requested can fail the command.
async fn save_edit(
    context: &Context,
    plan: &Plan,
    file: &str,
    text: &str,
    edited: &str,
    update: UpdateMode,
) -> Result<Option<NextStep>, Failure> {
    let ui = &context.ui;
    let is_writable = can_replace(Path::new(file));
    if !is_writable {
        // The operator applies this diff, and needs its context for that.
        ui.eprint(&format!("\n{}", edit::format_diff(file, text, edited)));
    } else if update != UpdateMode::Ask || ui.options.verbose > 0 || !plan.changes_anything() {
        // A plan with changes has already said what the inventory lacks.
        ui.eprint(&format!("\nChanges to the inventory:\n{}", diff_lines(text, edited).join("\n")));
    }

    let resume = etcdops("resume").args([plan.run.as_str(), "--write-inventory"]);
    let (advice, command) = if is_writable {
        ("Update the inventory to match", resume.to_string())
    } else {
        ("The inventory is read-only for you. Apply the diff above", format!("sudoedit {}", quote(file)))
    };
    let next_step = |text: &str| Some(NextStep { text: text.to_owned(), command: Some(command.clone()) });

    if update == UpdateMode::Write && !is_writable {
        ui.warn(&format!("{file} is read-only and was not updated"));
        return Ok(next_step(advice));
    }
    if update == UpdateMode::Suggest {
        return Ok(next_step(advice));
    }
    if update == UpdateMode::Ask {
        let is_confirmed = is_writable && confirm_edit(context, &format!("Update {file} to match?")).await;
        if !is_confirmed {
            return Ok(next_step(advice));
        }
    }

    // The operator may have taken minutes to answer.
    if std::fs::read_to_string(file).ok().as_deref() != Some(text) {
        return Ok(next_step(&format!("{file} changed meanwhile. Update it")));
    }

    match replace(Path::new(file), edited.as_bytes()) {
        Ok(()) if update.is_write_requested() => ui.eprint(&format!("Updated {file}.")),
        Ok(()) => {}
        Err(error) if update.is_write_requested() => {
            let hint = if is_writable {
                Hint::text("fix the cause").and_run(resume)
            } else {
                Hint::repair(format!("apply the diff above: {command}"))
            };
            let failure = Failure::from_error(Exit::Failed, &error).cause("The run itself succeeded.");
            return Err(failure.hint(hint));
        }
        Err(error) => {
            ui.warn(&error.to_string());
            return Ok(next_step(advice));
        }
    }
    Ok(None)
}

/// Asks a question about the inventory. The default is yes. An interrupt or a timeout means no.
pub(super) async fn confirm_edit(context: &Context, question: &str) -> bool {
    const MAX_ATTEMPTS: usize = 3;
    let prompt = Prompt::new(&context.ui);
    context.ui.eprint("");
    for _ in 0..MAX_ATTEMPTS {
        let Ok(Some(answer)) = prompt.ask_text(&format!("{question} [Y/n] ")).await else { break };
        match answer.trim().to_lowercase().as_str() {
            "" | "y" | "yes" => return true,
            "n" | "no" => break,
            _ => context.ui.eprint("Type y or n."),
        }
    }
    false
}

/// Why a requested write was not made.
fn describe_skipped_write(cluster: &ClusterConfig, file: &str) -> String {
    match &cluster.discovery {
        None => format!("{file} is already up to date."),
        Some(_) => format!("{file} finds the members by DNS. Update the SRV records instead."),
    }
}

/// The file cannot be updated automatically. A requested write must not appear successful.
fn require_manual_edit(file: &str, update: UpdateMode, reason: &str) -> Result<Option<NextStep>, Failure> {
    let members = etcdops("members");
    if update.is_write_requested() {
        let failure = Failure::new(Exit::Failed, format!("cannot update {file}: {reason}"));
        return Err(failure
            .cause("The run itself succeeded.")
            .hint(Hint::when(Hint::repair("edit the endpoints to match"), members)));
    }
    let text = format!("{file} cannot be updated automatically ({reason}). Edit its endpoints to match");
    Ok(Some(NextStep { text, command: Some(members.to_string()) }))
}

/// The hosts to keep in the inventory while any host still needs fencing: the unfenced hosts and all members' hosts.
fn list_kept_hosts(written: &ClusterConfig, planned: &ClusterConfig, after: &Model, unfenced: &[String]) -> Vec<Host> {
    let (waiting, others): (Vec<&Host>, Vec<&Host>) =
        written.hosts.iter().partition(|host| unfenced.contains(&host.name));
    let members = others.into_iter().filter(|host| !waiting.is_empty() && after.on_host(&host.name).is_some());
    // The plan has the URLs that the file leaves out.
    let complete = |host: &Host| planned.host(&host.name).unwrap_or(host).clone();
    waiting.iter().copied().chain(members).map(complete).collect()
}

/// The text of the inventory with all changes.
fn apply_change(text: &str, cluster: &str, change: &InventoryChange) -> Result<String, String> {
    let mut text = edit::with_endpoints(text, cluster, &change.removed_urls, &change.added_urls)?;
    for (host, url) in &change.peer_urls {
        text = edit::with_peer_url(&text, cluster, host, url)?;
    }
    for host in &change.lost_hosts {
        text = edit::without_host(&text, cluster, host)?;
    }
    if change.kept_hosts.is_empty() { Ok(text) } else { edit::with_hosts(&text, cluster, &change.kept_hosts) }
}

/// The hosts that were declared dead, have no member and are unreachable, except those that still need fencing.
async fn find_lost_hosts(plan: &Plan, after: &Model, unfenced: &[String], transport: &dyn Transport) -> Vec<String> {
    let idle = plan.dead.iter().filter(|host| after.on_host(host).is_none() && !unfenced.contains(host));
    let queries = idle.map(async |host| {
        let observation = execute_query(&Query::service(host), &plan.cluster, transport, DEAD_HOST_TIMEOUT).await;
        matches!(observation, Observation::Failed(_)).then(|| host.clone())
    });
    join_all(queries).await.into_iter().flatten().collect()
}

/// Every URL by which clients may know a member: the inventory's, and those that it advertises.
fn list_client_urls(cluster: &ClusterConfig, member: &ModelMember) -> Vec<String> {
    let host = member.host.as_deref().and_then(|name| cluster.host(name));
    let written = host.and_then(|host| host.client_url.clone());
    written.into_iter().chain(member.client_urls.clone()).collect()
}

fn compute_change(
    cluster: &ClusterConfig,
    policy: &UrlPolicy,
    listed_endpoints: &[String],
    before: &Model,
    after: &Model,
) -> InventoryChange {
    let list_all_urls = |model: &Model| -> Vec<String> {
        model.members.iter().flat_map(|member| list_client_urls(cluster, member)).collect()
    };
    let old_urls = list_all_urls(before);
    let current_urls = list_all_urls(after);

    // A learner serves no clients, so it is added only after its promotion.
    let old_voter_urls: Vec<String> = before.voters().flat_map(|member| list_client_urls(cluster, member)).collect();
    let is_among = |member: &ModelMember, known: &[String]| {
        list_client_urls(cluster, member).iter().any(|url| known.contains(url))
    };
    // An earlier run may have added a voter without updating the file. A file that lists only a load balancer lacks no voter.
    let lists_members = before.members.iter().any(|member| is_among(member, listed_endpoints));
    let is_missing =
        |member: &ModelMember| lists_members && member.host.is_some() && !is_among(member, listed_endpoints);

    let mut added_urls = Vec::new();
    let mut without_tls = Vec::new();
    for member in after.voters().filter(|member| !is_among(member, &old_voter_urls) || is_missing(member)) {
        let host = member.host.as_deref().and_then(|name| cluster.host(name));
        let written = policy.pick_client_url(host.and_then(|host| host.client_url.as_ref()));
        match written.or_else(|| policy.pick_client_url(&member.client_urls)) {
            Some(url) => added_urls.push(url.to_owned()),
            None if member.client_urls.is_empty() => {}
            None => without_tls.push(member.name.clone()),
        }
    }

    // Members that left in an earlier run are also removed here, if that run did not write the inventory. A member whose host is unknown
    // might run on any host: then none is removed.
    let all_hosts_known = after.members.iter().all(|member| member.host.is_some());
    let idle = cluster.hosts.iter().filter(|host| all_hosts_known && after.on_host(&host.name).is_none());
    let mut removed_urls: Vec<String> = old_urls.into_iter().filter(|url| !current_urls.contains(url)).collect();
    for url in idle.filter_map(|host| host.client_url.clone()) {
        if !removed_urls.contains(&url) && !current_urls.contains(&url) {
            removed_urls.push(url);
        }
    }

    InventoryChange {
        added_urls,
        without_tls,
        removed_urls,
        lost_hosts: Vec::new(),
        kept_hosts: Vec::new(),
        peer_urls: after.members.iter().filter_map(|member| find_changed_peer_url(cluster, member)).collect(),
    }
}

/// The host's peer URL, if the inventory and etcd have different ones.
fn find_changed_peer_url(cluster: &ClusterConfig, member: &ModelMember) -> Option<(String, String)> {
    let host = cluster.host(member.host.as_deref()?)?;
    let written = host.peer_url.as_deref()?.trim_end_matches('/');
    let [only] = member.peer_urls.as_slice() else {
        return None;
    };
    (only != written).then(|| (host.name.clone(), only.clone()))
}

#[cfg(test)]
mod tests {
    use super::{InventoryChange, UrlPolicy, apply_change, describe_skipped_write};
    use crate::cluster::host::{ClusterConfig, Discovery, Host};
    use crate::cluster::model::{Model, ModelMember};

    fn compute_change(cluster: &ClusterConfig, before: &Model, after: &Model) -> InventoryChange {
        super::compute_change(cluster, &UrlPolicy::of(cluster), &[], before, after)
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
            removed_urls: vec!["http://b:1".to_owned()],
            added_urls: vec!["http://d:1".to_owned()],
            lost_hosts: vec!["b".to_owned(), "unlisted".to_owned()],
            ..InventoryChange::default()
        };
        let edited = apply_change(text, "c", &change).unwrap();
        assert_eq!(edited, text.replace("//b:", "//d:").replace("      b: {}\n", ""));
    }

    #[test]
    fn a_requested_write_that_is_not_needed_is_explained() {
        let mut cluster = cluster();
        let said = |cluster: &ClusterConfig| describe_skipped_write(cluster, "f.yaml");
        assert_eq!(said(&cluster), "f.yaml is already up to date.");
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
        let found = compute_change(&cluster(), &model(&[1, 2, 3]), &model(&[1, 2, 4]));
        assert_eq!(found.added_urls, ["http://etcd-4:2379"]);
        assert_eq!(found.removed_urls, ["http://etcd-3:2379", "http://10.0.0.3:2379"]);
        let all = model(&[1, 2, 3, 4]);
        assert_eq!(compute_change(&cluster(), &all, &all), InventoryChange::default());
        let later = compute_change(&cluster(), &model(&[1, 2]), &model(&[1, 2, 4]));
        assert_eq!(later.removed_urls, ["http://etcd-3:2379"], "it left in an earlier run");
        let mut learning = model(&[1, 2, 4]);
        learning.members[2].learner = true;
        assert_eq!(compute_change(&cluster(), &model(&[1, 2]), &learning).added_urls, [""; 0]);
        assert_eq!(compute_change(&cluster(), &learning, &model(&[1, 2, 4])).added_urls, ["http://etcd-4:2379"]);
        let mut moved = model(&[1, 2]);
        moved.members[1].peer_urls = vec!["http://etcd-2:2390".to_owned()];
        assert_eq!(
            compute_change(&cluster(), &model(&[1, 2]), &moved).peer_urls,
            [("etcd-2".to_owned(), "http://etcd-2:2390".to_owned())]
        );
    }

    #[test]
    fn a_voter_that_an_earlier_run_added_is_written_too() {
        let cluster = cluster();
        let new = |listed: &[&str]| {
            let listed: Vec<String> = listed.iter().map(|host| format!("http://{host}:2379")).collect();
            super::compute_change(
                &cluster,
                &UrlPolicy::of(&cluster),
                &listed,
                &model(&[1, 2, 3, 4]),
                &model(&[1, 2, 4]),
            )
            .added_urls
        };
        assert_eq!(new(&["etcd-1", "10.0.0.2", "etcd-3"]), ["http://etcd-4:2379"]);
        assert_eq!(new(&["load-balancer"]), [""; 0]);
    }

    #[test]
    fn an_unfenced_host_moves_from_the_endpoints_to_the_hosts() {
        let text = "clusters:\n  c:\n    endpoints: [http://etcd-1:2379, http://etcd-2:2379, http://etcd-3:2379]\n";
        let written = super::edit::read_cluster(text, "c").unwrap();
        let after = |unfenced: &[String]| {
            let kept_hosts = super::list_kept_hosts(&written, &cluster(), &model(&[1, 2]), unfenced);
            let change =
                InventoryChange { kept_hosts, ..compute_change(&cluster(), &model(&[1, 2, 3]), &model(&[1, 2])) };
            apply_change(text, "c", &change).unwrap()
        };
        let without = text.replace(", http://etcd-3:2379", "");
        assert_eq!(after(&[]), without);
        let entry = r#"etcd-3: {peer_url: "http://etcd-3:2380", client_url: "http://etcd-3:2379"}"#;
        assert_eq!(after(&["etcd-3".to_owned()]), format!("{without}    hosts:\n      {entry}\n"));
    }

    #[test]
    fn a_tls_inventory_gets_no_plain_endpoint() {
        let own = ClusterConfig { endpoints: vec!["https://etcd-1:2379".to_owned()], ..ClusterConfig::default() };
        let mut after = model(&[1, 2, 3]);
        after.members[1].client_urls.push("https://10.0.0.2:2379".to_owned());
        // The cluster of a saved plan may have the advertised http:// URLs as those of its hosts.
        for planned in [own.clone(), cluster()] {
            let found = super::compute_change(&planned, &UrlPolicy::of(&own), &[], &model(&[1]), &after);
            assert_eq!(found.added_urls, ["https://10.0.0.2:2379"]);
            assert_eq!(found.without_tls, ["etcd-3"]);
        }
    }
}
