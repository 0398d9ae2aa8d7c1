//! Refuses a plan that leaves a Kubernetes API server without a member, and warns about those that it interrupts.

use std::collections::BTreeSet;

use super::Builder;
use crate::base::hint::{Hint, same_command};
use crate::base::humanize::and_list;
use crate::cluster::host::ServiceKind;
use crate::cluster::model::{Model, ModelMember};
use crate::engine::plan::request::Refusal;
use crate::engine::plan::summary::NextStep;
use crate::engine::plan::types::{PlannedCall, PlannedStep};
use crate::step::api_server::endpoints::{
    API_SERVERS, EndpointList, KEEPS_A_MEMBER, list_edits, name_api_servers, suggest_flags,
};
use crate::step::effects::DependentEffect;

impl Builder<'_> {
    pub(super) fn check_api_servers(&mut self) {
        if self.is_model_invalid || self.has_final_refusal() {
            return;
        }

        let stopped = self.hosts_with(|call| call.effects().dependents == Some(DependentEffect::StopsControlPlane));
        if !stopped.is_empty() {
            self.warn_once(format!(
                "The Kubernetes control plane on {} is stopped first. It is started again afterwards, and kubelet is restarted.",
                and_list(&stopped)
            ));
        }

        let now = self.observed.model();
        let end = self.model.forecast();
        let lists = self.read_endpoint_lists(&now, &end);
        let (shortened, mut others): (Vec<&EndpointList>, Vec<&EndpointList>) =
            lists.iter().partition(|list| list.listed_members(&now).into_iter().any(|member| has_left(member, &end)));
        let (cut_off, outdated): (Vec<&EndpointList>, Vec<&EndpointList>) =
            shortened.into_iter().partition(|list| list.serving_members(&end).is_empty());

        self.report_cut_off(&cut_off, &now, &end);
        self.suggest_new_flags(&outdated, &end);

        others.extend(outdated);
        others.retain(|list| !stopped.contains(&list.host));
        self.warn_of_interruptions(&others, &now);
    }

    /// The lists of the API servers that the plan can affect.
    fn read_endpoint_lists(&self, now: &Model, end: &Model) -> Vec<EndpointList> {
        let removes_member = now.members.iter().any(|member| has_left(member, end));
        if !removes_member && !self.planned_calls().any(|call| call.takes_member_down) {
            return Vec::new();
        }

        let cluster = self.request.cluster;
        let read_inspected = || {
            let lists =
                cluster.hosts.iter().filter_map(|host| EndpointList::read(cluster, host, now, self.observations));
            lists.filter(|list| list.is_of_cluster).collect::<Vec<_>>()
        };

        // If one API server uses members on other hosts, the others do too.
        if removes_member || read_inspected().iter().any(|list| !list.is_local_only()) {
            self.request_possible_nodes(now);
        }
        read_inspected()
    }

    /// Requests the inspection of the hosts that may run an API server. A recovery does not wait for more hosts, and no
    /// plan waits for the host of a member that is down.
    fn request_possible_nodes(&self, now: &Model) {
        let cluster = self.request.cluster;
        if self.is_recovery || cluster.statefulset.is_some() {
            return;
        }

        for host in &cluster.hosts {
            let is_down = self.request.is_dead(&host.name) || now.on_host(&host.name).is_some_and(|member| !member.up);
            if !is_down && host.service.kind != ServiceKind::Process {
                let _noted_if_missing = self.service(&host.name);
            }
        }
    }

    /// `lists` have no running member after the plan.
    fn report_cut_off(&mut self, lists: &[&EndpointList], now: &Model, end: &Model) {
        let mut endangered = Vec::new();
        let mut without_member = Vec::new();
        let mut balanced = Vec::new();
        for &list in lists {
            if !list.indirect_urls().is_empty() {
                balanced.push(list);
            } else if !self.is_recovery && !list.serving_members(now).is_empty() {
                endangered.push(list);
            } else if !list.is_local_only() {
                // The advice for a lost kubeadm node is to replace the node.
                without_member.push(list);
            }
        }
        if !endangered.is_empty() && self.refuse_cut_off(&endangered, now, end) {
            return;
        }

        for list in &balanced {
            self.warn_once(format!(
                "The API server on {} keeps only {}. That accepts connections, but is not the URL of a member.",
                list.host,
                and_list(&list.indirect_urls())
            ));
        }
        if !without_member.is_empty() {
            let subject = name_api_servers(&without_member);
            self.warn_once(format!("No running member remains in the --etcd-servers of the {subject}."));
        }
        self.suggest_new_flags(&[endangered, without_member, balanced].concat(), end);
    }

    /// Returns false if `--accept` overrides the refusal.
    fn refuse_cut_off(&mut self, lists: &[&EndpointList], now: &Model, end: &Model) -> bool {
        let found = format!("the {} would have no running member in --etcd-servers", name_api_servers(lists));
        if self.accept_guard(API_SERVERS, KEEPS_A_MEMBER, &found) {
            return false;
        }

        // The operator sets the flag before the change, so it needs a member that serves already.
        let mut members: Vec<&ModelMember> = end.voters().collect();
        if now.voters().all(|member| !member.up || has_left(member, end)) {
            members.extend(now.voters().filter(|member| member.up));
        }

        let mut hint =
            suggest_flags(lists, self.request.cluster, &members).line(Hint::after("Then run", same_command()));
        if lists.iter().all(|list| list.is_local_only()) {
            hint = hint.line("To retire the whole node instead, run `kubeadm reset` there.");
        }
        let accept = Some(API_SERVERS.to_owned());
        self.refusals.push(Refusal { hint: Some(hint), accept, ..Refusal::at("", found) });
        true
    }

    fn suggest_new_flags(&mut self, lists: &[&EndpointList], end: &Model) {
        let members: Vec<&ModelMember> = end.voters().collect();
        for edit in list_edits(lists, self.request.cluster, &members) {
            self.summary.next_steps.push(NextStep { text: edit.describe(), command: Some(edit.flag) });
        }
    }

    fn warn_of_interruptions(&mut self, lists: &[&EndpointList], now: &Model) {
        let mut local = Vec::new();
        let mut remote = Vec::new();
        for &list in lists {
            let serves = now.has_quorum() && !list.serving_members(now).is_empty();
            if !serves || !list.indirect_urls().is_empty() {
                continue;
            }

            let mut interrupting = self.steps.iter().filter(|step| interrupts(step, list));
            if list.is_local_only() && interrupting.clone().next().is_some() {
                local.push(list.host.clone());
            } else if interrupting.any(PlannedStep::keeps_quorum) {
                remote.push(list);
            }
        }

        local.sort();
        match local.as_slice() {
            [] => {}
            [host] => self.warn_once(format!(
                "The API server on {host} is interrupted while etcd is down there, because it uses only the local member."
            )),
            hosts => self.warn_once(format!(
                "The API servers on {} use only their local members. Each is interrupted while its member is down.",
                and_list(hosts)
            )),
        }
        if !remote.is_empty() {
            self.warn_once(format!(
                "This interrupts the {}, because --etcd-servers has no other running member.",
                name_api_servers(&remote)
            ));
        }
    }

    /// The hosts of the matching calls, sorted by name.
    fn hosts_with(&self, matches: impl Fn(&PlannedCall) -> bool) -> Vec<String> {
        let calls = self.planned_calls().filter(|call| matches(call));
        calls.filter_map(|call| call.host.clone()).collect::<BTreeSet<_>>().into_iter().collect()
    }
}

/// A member that is replaced on its own host keeps its client URL, so it has not left.
fn has_left(member: &ModelMember, end: &Model) -> bool {
    let is_same = |other: &ModelMember| other.id == member.id || member.host.is_some() && other.host == member.host;
    !end.members.iter().any(is_same)
}

/// Whether none of the listed members serves during the step.
fn interrupts(step: &PlannedStep, list: &EndpointList) -> bool {
    let stopping = step.calls.iter().filter(|call| call.takes_member_down);
    let stopped: Vec<&String> = stopping.filter_map(|call| call.host.as_ref()).collect();
    let is_stopped = |member: &&ModelMember| member.host.as_ref().is_some_and(|host| stopped.contains(&host));

    let Some(before) = step.model_before.as_ref().filter(|_| !stopped.is_empty()) else { return false };
    list.serving_members(before).iter().all(is_stopped)
}
