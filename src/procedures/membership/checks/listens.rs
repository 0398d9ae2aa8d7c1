//! The condition `listens`. The condition `peers` cannot replace it, because the test listener of `peers` uses all addresses.

use serde::{Deserialize, Serialize};

use crate::base::hint::Hint;
use crate::cluster::host::Route;
use crate::host::settings::called::AdvertisedUrl;
use crate::op::{self, Observations};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, HostParameter, Verdict, refuse};

/// etcd on a host is configured to listen at the addresses that its peers and clients use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Listens {
    /// The host; default: the step's.
    #[serde(default)]
    #[schemars(extend("x-host" = true))]
    pub on: Option<String>,
    /// The peer URL that other members will use.
    pub at: String,
    /// A client URL that etcd must also listen on.
    #[serde(default)]
    pub clients_at: Option<String>,
}

pub const KIND: ConditionKind =
    ConditionKind::new::<Listens>("listens").overridable().defaults_to_step_host(HostParameter::One("on"));

impl Listens {
    fn host<'a>(&'a self, context: &'a StepContext<'_>) -> &'a str {
        self.on.as_deref().unwrap_or_else(|| context.host_name())
    }

    fn called(&self, context: &StepContext<'_>) -> Vec<AdvertisedUrl<'_>> {
        let host = context.cluster.host(self.host(context));
        let from_there = host.is_some_and(|host| context.cluster.route_to(host) != Route::Direct);
        let clients = self.clients_at.as_deref().map(|at| AdvertisedUrl::by_clients(at, from_there));
        let peers = AdvertisedUrl::by_peers(&self.at);
        [peers].into_iter().chain(clients).collect()
    }
}

impl Condition for Listens {
    fn describe(&self, context: &StepContext<'_>) -> String {
        let urls: Vec<&str> = self.called(context).iter().map(|called| called.at).collect();
        format!("etcd on {} listens for {}", self.host(context), urls.join(" and "))
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let config = observations.query_host(self.host(context), op::ReadConfig)?;
        let called = self.called(context);
        let host = self.host(context);

        let problems = called.iter().filter_map(|url| url.find_connection_problem(config));
        let (saw, lines): (Vec<String>, Vec<String>) =
            problems.map(|problem| (problem.reason, problem.correction)).unzip();
        if !saw.is_empty() {
            return refuse(
                format!("{host}: {}", saw.join("; ")),
                Hint::repair(format!(
                    "on {host} set {}. If a proxy forwards the port to etcd: --accept listens",
                    lines.join(" and ")
                )),
            );
        }

        let holds = called.iter().map(|one| match config.value(one.setting) {
            Some(set) => format!("{} is {set}", one.setting),
            None => format!("{} is not set yet", one.setting),
        });
        Ok(holds.collect::<Vec<_>>().join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::Listens;
    use crate::cluster::host::Route;
    use crate::host::settings::{ConfigState, Setting, SettingFrom};
    use crate::op::Observation;
    use crate::op::host::HostResponse;
    use crate::step::StepContext;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::condition::{Unmet, Verdict};
    use crate::step::membership::tests::with_context;

    fn judged(set: Option<&str>, at: &str) -> Verdict {
        judge(("listen-peer-urls", set), (at, None), Route::Direct)
    }

    /// Of etcd-1, which is to be called at these URLs.
    fn judge((key, set): (&str, Option<&str>), (at, clients_at): (&str, Option<&str>), route: Route) -> Verdict {
        let setting = |value: &str| Setting { value: value.to_owned(), from: SettingFrom::Flag };
        let config = ConfigState {
            exists: true,
            settings: set.map(|value| (key.to_owned(), setting(value))).into_iter().collect(),
            ..ConfigState::default()
        };
        let mut verdict = None;
        with_context(|context| {
            let condition =
                Listens { on: Some("etcd-1".to_owned()), at: at.to_owned(), clients_at: clients_at.map(str::to_owned) };
            let observations = [Observation::Host(HostResponse::Config(Box::new(config.clone())))];
            let mut cluster = context.cluster.clone();
            cluster.route = route;
            let context = StepContext { cluster: &cluster, ..*context };
            verdict = Some(condition.evaluate_with(&context, &observations));
        });
        verdict.unwrap()
    }

    #[test]
    fn an_unreachable_listener_is_reported_with_the_setting_to_change() {
        for (set, at) in [
            (None, "https://etcd-4:2380"),
            (Some("https://0.0.0.0:2380"), "https://etcd-4:2380"),
            (Some("https://10.0.0.4:2380"), "https://etcd-4:2380"),
            (Some("http://127.0.0.1:2380"), "http://127.0.0.1:2380"),
            (Some("http://10.0.0.9:1, https://[::]:2380"), "https://10.0.0.4:2380"),
        ] {
            assert!(judged(set, at).is_ok(), "{set:?} {at}");
        }
        for (set, at) in [
            ("http://localhost:2380", "http://etcd-4:2380"),
            ("http://0.0.0.0:2380", "https://etcd-4:2380"),
            ("https://127.0.0.1:2380", "https://etcd-4:2380"),
            ("https://0.0.0.0:2381", "https://etcd-4:2380"),
            ("https://10.0.0.9:2380", "https://10.0.0.4:2380"),
        ] {
            assert!(matches!(judged(Some(set), at), Err(Unmet::Failed { .. })), "{set} {at}");
        }
        let Err(Unmet::Failed { detail, hint }) = judged(Some("http://localhost:2380"), "https://etcd-4:2380") else {
            panic!("no other member reaches it");
        };
        assert_eq!(
            detail,
            "etcd-1: listen-peer-urls is http://localhost:2380: a call to https://etcd-4:2380 would not reach it"
        );
        assert!(hint.unwrap().to_string().contains("ETCD_LISTEN_PEER_URLS=\"https://0.0.0.0:2380\""));
    }

    #[test]
    fn new_member_must_be_reachable_for_clients() {
        let clients = |set, at, route| {
            let verdict = judge(("listen-client-urls", set), ("http://etcd-1:2380", Some(at)), route);
            verdict.is_ok()
        };
        let (name, address) = ("http://etcd-1:2379", "http://10.0.0.1:2379");
        assert!(clients(Some("http://0.0.0.0:2379"), name, Route::Direct));
        assert!(clients(None, name, Route::Direct), "etcdops will write it");
        // As a package's sample has it.
        let sample = Some("http://localhost:2379");
        assert!(!clients(sample, name, Route::Direct));
        // Through ssh on the host, its name may lead to a loopback address, but an explicit address does not.
        assert!(clients(sample, name, Route::Ssh));
        assert!(!clients(sample, address, Route::Ssh));
        assert!(!clients(Some("http://localhost:2378"), name, Route::Ssh));
        let both = ("http://etcd-1:2380", Some(name));
        let Err(Unmet::Failed { detail, hint }) = judge(("listen-client-urls", sample), both, Route::Direct) else {
            panic!("it would never answer");
        };
        assert!(detail.contains("a call to http://etcd-1:2379"), "{detail}");
        assert!(hint.unwrap().to_string().contains("ETCD_LISTEN_CLIENT_URLS=\"http://0.0.0.0:2379\""));
    }
}
