//! The action `settings.inherit`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::settings_compare::diff;
use crate::base::humanize::and_list;
use crate::base::sort::CollectMap;
use crate::cluster::version::Version;
use crate::host::service::ServiceState;
use crate::host::settings::understood::Known;
use crate::host::settings::{catalog, quota};
use crate::op::{self, Observations};
use crate::procedures::settings::change::Change;
use crate::procedures::settings::described::{ChosenSettings, choose_settings};
use crate::procedures::settings::effective::{Inspected, Source, group_of, on_member, preferred};
use crate::procedures::settings::member::{MemberChange, RETENTION};
use crate::step::briefing::Briefing;
use crate::step::described::Described;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Computes the edits that give a joining member the cluster's quota, compaction and request limits. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SettingsInherit {
    /// The host whose configuration to follow. Default: the settings that the members run with.
    #[serde(default)]
    #[schemars(extend("x-host" = true))]
    pub like: Option<String>,
    /// Take all settings that the host does not set from the description in this backup instead.
    #[serde(default)]
    pub backup: Option<String>,
    /// The size of the database. A quota that is not above it is never copied.
    #[schemars(extend("x-bytes" = true))]
    pub size: u64,
}

pub const KIND: ActionKind = ActionKind::fact_on_hosts::<SettingsInherit>("settings.inherit");

#[derive(Debug, Serialize, schemars::JsonSchema)]
pub struct InheritedSettings {
    /// The `settings` for `etcd.configure`.
    set: BTreeMap<String, String>,
    /// The settings to remove, because the cluster uses their defaults.
    unset: Vec<String>,
    /// The new quota in bytes, or none if it does not change.
    quota: Option<u64>,
    #[serde(flatten)]
    briefing: Briefing,
}

/// The retention includes its mode.
const INHERITED: [&str; 4] = [quota::SETTING, RETENTION, "max-request-bytes", "max-txn-ops"];

impl SettingsInherit {
    /// The hosts that define the cluster's settings. Hosts that join earlier in the same plan are not among them.
    fn sources<'a>(
        &'a self,
        context: &StepContext<'_>,
        observations: &'a Observations,
    ) -> Vec<(&'a str, ServiceState)> {
        if let Some(host) = self.like.as_deref() {
            return observations.service(host).into_iter().map(|service| (host, after_start(service))).collect();
        }
        let members = observations.cluster().into_iter().flat_map(|observed| &observed.members);
        let hosts =
            members.filter(|row| row.member.is_some() && row.version.is_some()).filter_map(|row| row.host.as_ref());
        let services = observations
            .query_hosts(hosts.filter(|host| !context.dead_hosts.contains(host)), &op::InspectService)
            .into_iter();
        let running = services.filter_map(|(host, service)| Some((host, service.ok().filter(|one| one.is_active())?)));
        // The process that is replaced on the same host must not undo the operator's edits.
        running
            .map(|(host, service)| {
                (host, if host == context.host_name() { after_start(service) } else { service.clone() })
            })
            .collect()
    }

    fn copy_from_members(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
    ) -> Result<ChosenSettings, NotDone> {
        let host = context.host_name();
        let sources = self.sources(context, observations);

        let mut change = Change::default();
        let mut warnings = Vec::new();
        let mut unknown = Vec::new();
        let own = after_start(MemberChange::of(context, host, &change, observations)?.service);
        for name in INHERITED {
            let readable = sources.iter().filter(|(_, service)| is_readable(name, service));
            let members: Vec<_> = readable.map(|(host, service)| inspected(host, service)).collect();
            if members.is_empty() {
                unknown.push(name);
            }
            let Some(best) = preferred(name, &members, self.size) else { continue };

            let values: Vec<_> = group_of(name).into_iter().map(|name| (name, on_member(name, &best))).collect();
            if values.iter().all(|(name, one)| one.canonical == on_member(name, &inspected(host, &own)).canonical) {
                continue;
            }

            let explicit = values
                .iter()
                .map(|(name, one)| ((*name).to_owned(), one.value.clone().filter(|_| one.source != Source::Default)));
            let part = Change(explicit.collect_map());
            if MemberChange::of(context, host, &part, observations)?.edits().is_ok() {
                change.0.extend(part.0);
            } else {
                let lines = values.iter().filter_map(|(name, one)| Some(format!("{name}={}", one.value.as_ref()?)));
                let lines = and_list(&lines.collect::<Vec<_>>());
                warnings.push(format!(
                    "etcdops cannot copy the cluster's {lines} to {host}. Edit its configuration by hand."
                ));
            }
        }

        if !unknown.is_empty() {
            warnings.push(format!("{host} keeps its own {}. The members' values cannot be read.", and_list(&unknown)));
        }

        Ok(ChosenSettings { change, warnings })
    }
}

impl Fact for SettingsInherit {
    type Output = InheritedSettings;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "compare the settings with those of the cluster".to_owned()
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<InheritedSettings, NotDone> {
        let host = context.host_name();
        let described = self.backup.as_deref().and_then(|backup| Described::find(observations, backup));
        let ChosenSettings { change, warnings } = match described {
            Some(described) => {
                let unchanged = Change::default();
                let member = MemberChange::of(context, host, &unchanged, observations)?;
                choose_settings(&member, context.host, described, observations)
            }
            None => self.copy_from_members(context, observations)?,
        };

        let member = MemberChange::of(context, host, &change, observations)?;
        let (files, mut lines) = diff(&member, &member.edits().unwrap_or_default());
        if !lines.is_empty() {
            let origin =
                described.map(|described| described.find_predecessor(host).describe_origin(host, described.backup));
            lines.insert(0, format!("{files} on {host}, to match {}", origin.as_deref().unwrap_or("the cluster")));
        }

        let wanted = member.wanted();
        Ok(InheritedSettings {
            set: wanted.set,
            unset: wanted.without,
            quota: change.0.get(quota::SETTING).map(|value| quota::parse_effective_quota(value.as_deref())),
            briefing: Briefing { diff: lines, warnings, ..Briefing::default() },
        })
    }
}

/// The service with the settings of its next start.
fn after_start(service: &ServiceState) -> ServiceState {
    let mut started = service.clone();
    started.settings = service.config.settings.clone();
    started.process.main_pid = None;
    started
}

/// The version of an image may be unknown, but the inherited settings have the same defaults in all versions.
fn inspected<'a>(host: &'a str, service: &'a ServiceState) -> Inspected<'a> {
    Inspected { host, service, version: Some(Version::new(3, 6, 0)) }
}

fn is_readable(name: &str, service: &ServiceState) -> bool {
    group_of(name).into_iter().all(|name| match service.known_setting(name) {
        Known::Value(_) => {
            service.settings.get(name).is_some_and(|set| catalog::find_expected_form(name, set).is_none())
        }
        Known::Unset => true,
        Known::NotUnderstood(_) => false,
    })
}
