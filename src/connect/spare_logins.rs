//! Decides whether a presumed spare host must ask the operator after all.
//!
//! This is evaluated only after such a host has needed an answer, so logins without prompts never pay for it.

use super::RealTransport;
use crate::base::duration::Span;
use crate::base::join::join_all;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::{Id, Member};
use crate::cluster::observed::Symptom;
use crate::op::{Call, CallError, CallTarget, EtcdOp, EtcdResponse, Fault, HostOp, NoProgress, Reply};
use crate::transport::host::Hosts;

/// A member that is slower counts as unhealthy, which only costs prompts.
const MEMBER_TIMEOUT: Span = Span::seconds(2);

impl RealTransport {
    /// Lets the host of a call that has failed with `error` prompt, if the command needs that host. Returns whether the
    /// call is worth repeating.
    pub(super) async fn allow_needed_login(&self, to: &CallTarget, error: &CallError) -> bool {
        if error.symptom != Some(Symptom::LoginNotNeeded) {
            return false;
        }
        let Some((hosts, host)) = self.hosts.as_deref().zip(self.find_login_host(to)) else { return false };

        let is_script = matches!(to, CallTarget::Host { op: HostOp::Run(_), .. });
        if !is_script && hosts.is_optional(host) && self.can_skip_spares(hosts).await {
            return false;
        }
        hosts.require_login(host);
        true
    }

    /// The first result stays, so that a member which a run has stopped causes no prompts in the middle of that run.
    async fn can_skip_spares(&self, hosts: &Hosts) -> bool {
        *self.can_skip_spares.get_or_init(|| self.are_members_well(hosts)).await
    }

    async fn are_members_well(&self, hosts: &Hosts) -> bool {
        let required = self.cluster.hosts.iter().filter(|host| !hosts.is_optional(&host.name));
        let mut calls = Vec::new();
        for endpoint in required.filter_map(|host| host.client_url.as_ref()) {
            for op in [EtcdOp::Status, EtcdOp::MemberList] {
                calls.push(Call { to: CallTarget::Etcd { endpoint: endpoint.clone(), op }, timeout: MEMBER_TIMEOUT });
            }
        }

        let replies = join_all(calls.iter().map(|call| self.carry_out(call, &NoProgress))).await;
        MemberSurvey::from_replies(&replies).is_well(&self.cluster, &|host| hosts.is_optional(host))
    }
}

#[derive(Default)]
struct MemberSurvey<'a> {
    listed: Vec<&'a Member>,
    with_leader: Vec<Id>,
    is_denied: bool,
    has_failed: bool,
}

impl<'a> MemberSurvey<'a> {
    fn from_replies(replies: &'a [Result<Reply, CallError>]) -> Self {
        let mut survey = Self::default();
        for reply in replies {
            match reply {
                Ok(Reply::Etcd(EtcdResponse::Members { members, .. })) => survey.listed.extend(members.iter()),
                Ok(Reply::Etcd(EtcdResponse::Status(status))) if status.leader.is_some() => {
                    survey.with_leader.push(Id(status.member_id));
                }
                Err(error) if error.fault == Fault::Auth => survey.is_denied = true,
                _ => survey.has_failed = true,
            }
        }
        survey
    }

    /// Otherwise a spare host may have got a member, may be needed for one, or may run the etcd that explains the fault.
    fn is_well(&self, cluster: &ClusterConfig, is_optional: &dyn Fn(&str) -> bool) -> bool {
        // A command that has no etcd password only learns that the members respond.
        if self.is_denied {
            return !self.has_failed;
        }

        let is_well = |member: &&Member| {
            self.with_leader.contains(&member.id)
                && cluster.host_of_member(member).is_some_and(|host| !is_optional(&host.name))
        };
        !self.listed.is_empty() && self.listed.iter().all(is_well)
    }
}
