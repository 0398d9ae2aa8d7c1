//! Finds Kubernetes API servers whose `--etcd-servers` lists former members.

use indexmap::IndexMap;

use crate::base::hint::Hint;
use crate::base::humanize::and_list;
use crate::cluster::host::ClusterConfig;
use crate::cluster::model::{Model, ModelMember};
use crate::cluster::observed::Observed;
use crate::findings::problem::{Code, Problem, critical, warning};
use crate::findings::{Check, CheckResult, Gap, Outcome};
use crate::op::Observations;
use crate::step::api_server::endpoints::{EndpointList, name_api_servers, suggest_flags};

/// Requests a test of each endpoint that is not a member.
pub(super) fn check(cluster: &ClusterConfig, observed: &Observed, observations: &Observations) -> Vec<CheckResult> {
    // Without quorum, the member list may be outdated, and the API servers fail for that reason.
    if !observed.quorum_verified {
        return Vec::new();
    }

    let model = observed.model();
    let lists = cluster.hosts.iter().filter_map(|host| EndpointList::read(cluster, host, &model, observations));
    let lists: Vec<EndpointList> = lists.filter(|list| list.is_of_cluster || list.is_wholly_stale()).collect();

    let mut results = Vec::new();
    let mut groups: IndexMap<_, Vec<&EndpointList>> = IndexMap::new();
    for list in &lists {
        if !list.untested_urls().is_empty() {
            let reason = format!("cannot test {} of --etcd-servers", and_list(&list.untested_urls()));
            let outcome = Outcome::NotChecked(Gap::Unavailable(reason));
            results.push(CheckResult::of_host(Check::Configuration, &list.host, outcome));
        }
        if list.stale_urls().is_empty() {
            continue;
        }

        let problem = (list.stale_urls(), list.is_wholly_stale(), list.is_of_cluster);
        groups.entry(problem).or_default().push(list);
    }

    for group in groups.into_values() {
        let hosts = group.iter().map(|list| list.host.clone()).collect();
        results.push(CheckResult::failed(hosts, describe_problem(&group, cluster, &model)));
    }
    results
}

/// `lists` have the same problem, and there is at least one.
fn describe_problem(lists: &[&EndpointList], cluster: &ClusterConfig, model: &Model) -> Problem {
    let members: Vec<&ModelMember> = model.voters().collect();
    let hint = suggest_flags(lists, cluster, &members);
    let subject = name_api_servers(lists);
    let stale = and_list(&lists[0].stale_urls());

    if !lists[0].is_wholly_stale() {
        let text = format!("The --etcd-servers of the {subject} is stale. Nothing responds at {stale}.");
        return warning(Code::ApiServerEndpointsStale, text, hint);
    }

    let text = format!("The {subject} cannot reach etcd. --etcd-servers lists only {stale}, where nothing responds.");
    if lists[0].is_of_cluster {
        return critical(Code::ApiServerEndpointsStale, text, hint);
    }
    // The API server would serve other data if it belongs to another cluster.
    let condition = Hint::text(format!("First verify that {} has the data of this Kubernetes cluster.", cluster.name));
    warning(Code::ApiServerEndpointsStale, text, condition.line(hint))
}
