//! The action `etcd.log_level`. The change is verified in the unit's log, because the API cannot read the level, and
//! with the new logger it returns 204 and does nothing.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::cluster::inventory::address::parse_url;
use crate::cluster::url_policy::UrlPolicy;
use crate::host::service::ServiceState;
use crate::host::service::log_level::{configured_legacy_level, explain_fixed_level, to_legacy_level};
use crate::op::host::LogState;
use crate::op::http::HttpRequest;
use crate::op::{self, Call, CallTarget, Observations, RequestKind};
use crate::step::actions::service_override::arm_revert_timer;
use crate::step::effects::SettingsEffect;
use crate::step::log_level::{Level, current, parse_level_change, read_level_changes};
use crate::step::{Action, ActionKind, Brief, Effects, Output, Probe, StepContext, conflict, not_yet, observation};

/// The name of the host's timer, and of the override that newer versions need.
pub(crate) const REVERT_TIMER: &str = "debug-log";

/// Sets the log level at runtime (etcd 3.4 and earlier) and verifies it in the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EtcdLogLevel {
    /// A level such as `debug` or `info`, or `configured` for the unit's level.
    pub level: String,
    /// After this time, the host restores the unit's level.
    #[serde(default, rename = "for")]
    pub lasts: Option<Span>,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<EtcdLogLevel>("etcd.log_level").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::text("level", "The current level."),
    Output::text("lease_ends", "When the host restores the level, or none without `for`."),
];

impl EtcdLogLevel {
    fn wanted(&self, service: &ServiceState) -> String {
        if self.level.eq_ignore_ascii_case("configured") {
            return configured_legacy_level(service);
        }
        to_legacy_level(&self.level)
    }

    fn has_expected_revert_timer(&self, context: &StepContext<'_>, service: &ServiceState) -> bool {
        match self.lasts {
            Some(_) => service.is_revert_timer_armed(REVERT_TIMER) && context.attempts > 0,
            None => !service.changes.revert_timers.contains_key(REVERT_TIMER),
        }
    }
}

/// The newest log line about a change of the level.
fn newest_change(log: &LogState) -> Option<&str> {
    let mut newest_first = log.lines.iter().rev().map(String::as_str);
    newest_first.find(|line| parse_level_change(line).is_some())
}

/// The client URL that leads from this machine to the member. An advertised loopback address would lead to another etcd on this machine, or
/// to none.
fn client_url_of(context: &StepContext<'_>, service: &ServiceState) -> Option<String> {
    if let Some(url) = context.host.and_then(|host| host.client_url.as_deref()) {
        return Some(url.trim_end_matches('/').to_owned());
    }
    let advertised = service.setting("advertise-client-urls")?;
    let places = advertised.split(',').filter_map(parse_url);
    let urls: Vec<String> = places.filter(|place| !place.is_loopback()).map(|place| place.url()).collect();
    UrlPolicy::of(context.cluster).urls_to_contact(&urls).first().map(|url| (*url).to_owned())
}

fn process(service: &ServiceState) -> Value {
    json!([service.process.main_pid, service.process.started_at])
}

/// The level that was set since the start of our call, if etcd has not been restarted meanwhile.
fn level_set_since(service: &ServiceState, before: Option<&Value>, log: &LogState) -> Option<String> {
    let before = before.filter(|before| before["process"] == process(service))?;
    let line = newest_change(log).filter(|line| before["told"] != *line)?;
    Some(parse_level_change(line)?.to_ascii_uppercase())
}

impl Action for EtcdLogLevel {
    fn effects(&self) -> Effects {
        SettingsEffect::SetsLogLevel.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("set the log level")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        let lasts = self.lasts.map(|span| format!(", which the host reverts after {span}"));
        format!("set the log level to {}{}", self.level, lasts.unwrap_or_default())
    }

    fn probe(&self, context: &StepContext<'_>, before: Option<&Value>, observations: &Observations) -> Probe {
        let service = observations.service(context.host_name());
        let log = read_level_changes(context, observations);
        let service = service?;
        if let Some(reason) = explain_fixed_level(service) {
            return conflict(reason);
        }
        let log = log?;

        // Even if the earlier level is unknown, the log shows the change by this step.
        let (current, reason) = match current(service, log) {
            Level::Known(level) => {
                let reason = format!("the unit logs no change of the level; it is {level}");
                (Some(level), reason)
            }
            Level::Unknown(reason) => {
                (level_set_since(service, before, log), format!("the log level is unknown: {reason}"))
            }
        };

        let Some(current) = current.filter(|current| *current == self.wanted(service)) else {
            if client_url_of(context, service).is_none() {
                return conflict(format!(
                    "etcd on {} advertises no client URL that is reachable from other hosts. Set `client_url:` for the host in the inventory",
                    context.host_name()
                ));
            }
            return not_yet(reason);
        };
        if !self.has_expected_revert_timer(context, service) {
            return not_yet("the level is set; the host's timer is not as it should be");
        }

        Ok(json!({ "level": current, "lease_ends": service.changes.revert_timers.get(REVERT_TIMER) }))
    }

    fn capture_before(&self, context: &StepContext<'_>, observations: &Observations) -> Value {
        let process = observations.service(context.host_name()).map_or(Value::Null, process);
        json!({ "process": process, "told": read_level_changes(context, observations).ok().and_then(newest_change) })
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let service = observations.service(context.host_name()).ok()?;
        if !self.has_expected_revert_timer(context, service) {
            let op = match self.lasts {
                Some(after) => arm_revert_timer(context, REVERT_TIMER, after),
                None => op::DisarmRevertTimer { name: REVERT_TIMER.to_owned() }.into(),
            };
            return Some(observation::host_call(context, op));
        }

        // etcd logs a change at the level before it. From these levels, the first change therefore leaves no line, but a second one does. The
        // second call writes the level in lower case, which etcd accepts, because the same call is never repeated.
        let is_quiet = ["WARNING", "ERROR", "CRITICAL"].contains(&configured_legacy_level(service).as_str());
        let mut level = self.wanted(service);
        if is_quiet && context.attempts % 2 == 1 {
            level.make_ascii_lowercase();
        }

        Some(context.call(CallTarget::Http(HttpRequest {
            kind: RequestKind::Plain,
            method: "PUT".to_owned(),
            url: format!("{}/config/local/log", client_url_of(context, service)?),
            body: Some(json!({ "Level": level }).to_string()),
            cluster_tls: true,
            change: true,
        })))
    }

    fn is_repeatable(&self) -> bool {
        true
    }

    fn default_timeout(&self) -> Span {
        Span::seconds(15)
    }
}

#[cfg(test)]
mod tests;
