//! The condition `configurable`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::service::refuse_missing_unit;
use crate::base::hint::same_command;
use crate::cluster::member::Member;
use crate::cluster::observed::Observed;
use crate::host::settings::ConfigState;
use crate::op::{self, Observations};
use crate::step::actions::etcd_configure::{ClusterState, EtcdConfigure};
use crate::step::condition::{Condition, ConditionKind, HostParameter, Verdict, refuse, refuse_without_hint};
use crate::step::membership::{format_initial_cluster, initial_cluster_entries};
use crate::step::{Deferred, StepContext};

/// etcdops can edit the settings that a host needs to join, bootstrap or restart. Otherwise the error lists the lines
/// to change by hand.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Configurable {
    /// The hosts; default: the step's.
    #[schemars(extend("x-host" = true))]
    pub of: Option<Vec<String>>,
    /// The peer URL of the joining member. Default: the one in the inventory.
    pub at: Option<String>,
    /// The members of a new cluster, as `name=peer-url,…`. By default the hosts join the existing cluster.
    pub begins: Option<String>,
    /// The members at the time of joining, as `name=peer-url`. Default: the current members.
    pub beside: Option<Vec<String>>,
    /// With `begins`, replace the listen and advertise URLs with those in the inventory.
    pub urls_of_inventory: bool,
    /// Additional settings to write. Without `begins`, only these settings are checked.
    pub settings: BTreeMap<String, String>,
}

pub const KIND: ConditionKind =
    ConditionKind::new::<Configurable>("configurable").defaults_to_step_host(HostParameter::List("of"));

impl Configurable {
    fn hosts<'a>(&'a self, context: &'a StepContext<'_>) -> Vec<&'a str> {
        let step = || vec![context.host_name()];
        let named = self.of.as_ref();
        named.map_or_else(step, |hosts| hosts.iter().map(String::as_str).collect())
    }

    /// Builds the `etcd.configure` action that would run on `host`.
    fn build_action(
        &self,
        context: &StepContext<'_>,
        observed: Option<&Observed>,
        config: &ConfigState,
        host: &str,
    ) -> EtcdConfigure {
        let only_settings = EtcdConfigure { settings: self.settings.clone(), ..EtcdConfigure::default() };
        if !self.settings.is_empty() && self.begins.is_none() {
            return only_settings;
        }
        let (members, state) = match &self.begins {
            Some(members) => (members.clone(), ClusterState::New),
            None => (self.initial_cluster(context, observed, host), ClusterState::Existing),
        };
        let own = config.known("name").value().filter(|_| self.begins.is_some());
        EtcdConfigure {
            initial_cluster: Some(Deferred::Known(members)),
            state: Some(state),
            name: own.map(str::to_owned),
            urls_of_inventory: self.urls_of_inventory,
            ..only_settings
        }
    }

    /// The members with which the host would join, as far as they are known: `name=url,…`.
    fn initial_cluster(&self, context: &StepContext<'_>, observed: Option<&Observed>, own: &str) -> String {
        let known = || context.cluster.host(own)?.peer_url.as_deref();
        let url = self.at.as_deref().or_else(known).map(|url| url.trim_end_matches('/'));
        let others = match &self.beside {
            Some(others) => others.clone(),
            None => {
                let observed = observed.map_or(&[][..], |observed| &observed.members);
                let members: Vec<&Member> = observed.iter().filter_map(|state| state.member.as_ref()).collect();
                initial_cluster_entries(context, &members, own)
            }
        };
        // A member that has this URL or this name now will have been removed by then.
        let gone = |part: &String| {
            let (name, at) = part.split_once('=').unwrap_or_default();
            name == own || Some(at.trim_end_matches('/')) == url
        };
        let others = others.into_iter().filter(|part| !gone(part));
        format_initial_cluster(others.chain(url.map(|url| format!("{own}={url}"))))
    }
}

impl Condition for Configurable {
    fn describe(&self, context: &StepContext<'_>) -> String {
        format!("the settings of etcd on {} can be written", self.hosts(context).join(", "))
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let configs = observations.query_hosts(self.hosts(context), &op::ReadConfig);
        let observed = observations.cluster().ok();

        let mut summaries = Vec::new();
        for (host, config) in configs {
            let config = config?;
            if !config.exists {
                return refuse_missing_unit(context, host, config);
            }

            let host_context = StepContext { host: context.cluster.host(host), ..*context };
            match self.build_action(context, observed, config, host).preview_edits(&host_context, config) {
                Err(reason) => {
                    let saw = format!("{host}: {reason}");
                    return match config.describe_apply_steps(host) {
                        Some(steps) => refuse(saw, steps.then(same_command())),
                        None => refuse_without_hint(saw),
                    };
                }
                Ok(changes) => summaries.push(format!("{host}: {changes}")),
            }
        }

        if summaries.is_empty() {
            return Ok("no host is to be configured".to_owned());
        }
        Ok(summaries.join("; "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::step::membership::tests::with_context;

    /// The host's old member is removed before the join, and its peer URL may not be in the inventory.
    #[test]
    fn the_joining_member_is_listed_with_its_new_url() {
        let condition = Configurable {
            of: None,
            at: Some("https://10.0.0.4:2380/".to_owned()),
            begins: None,
            beside: None,
            urls_of_inventory: false,
            settings: BTreeMap::new(),
        };
        with_context(|context| {
            assert_eq!(condition.initial_cluster(context, None, "etcd-4"), "etcd-4=https://10.0.0.4:2380");
        });
    }
}
