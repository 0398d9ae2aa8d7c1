//! On a terminal, `health` shows what etcd reports at once, and adds the findings of each host as it responds.

use std::cell::Cell;
use std::convert::Infallible;

use super::LATE;
use crate::base::duration::Span;
use crate::base::humanize::and_list;
use crate::cluster::observed::MemberHealth;
use crate::findings::Report;
use crate::observe::{Depth, Evidence, observe_with_evidence};
use crate::op::comparison::host_or_endpoint;
use crate::procedures::health::verdict::{Circumstances, ClusterVerdict, Health, verdict};
use crate::session::Context;
use crate::session::settings::Settings;
use crate::transport::Transport;
use crate::ui::health_view::render_preview;

pub(super) struct Preview<'a> {
    context: &'a Context,
    settings: &'a Settings,
    enabled: bool,
    /// The queries to etcd are complete.
    has_verdict: Cell<bool>,
}

impl<'a> Preview<'a> {
    pub(super) fn new(context: &'a Context, settings: &'a Settings, wanted: bool) -> Self {
        Self { context, settings, enabled: wanted && context.ui.can_preview(), has_verdict: Cell::new(false) }
    }

    pub(super) fn is_enabled(&self) -> bool {
        self.enabled
    }

    pub(super) fn show(&self, evidence: &Evidence, health: &Health, awaited: &[String]) {
        self.has_verdict.set(true);
        if self.enabled && !awaited.is_empty() {
            self.draw(evidence, health, &format!("Checking {}...", and_list(awaited)));
        }
    }

    /// Shows the members without their problems, whose causes are not known yet.
    pub(super) fn show_waiting(&self, evidence: &Evidence, health: &Health, message: &str) {
        if self.enabled {
            self.draw(evidence, &Health { report: Report::default(), ..health.clone() }, message);
        }
    }

    pub(super) fn show_message(&self, evidence: &Evidence, health: &Health, message: &str) {
        if self.enabled {
            self.draw(evidence, health, message);
        }
    }

    fn draw(&self, evidence: &Evidence, health: &Health, message: &str) {
        let ui = &self.context.ui;
        let cluster = &self.settings.cluster;
        ui.show_preview(&render_preview(ui, cluster, &evidence.with_last_known_members(cluster), health, message));
    }

    /// Runs the examination. It waits its whole time limit for a silent member, so a brief query shows the others first.
    pub(super) async fn during<T>(&self, examination: impl Future<Output = T>, transport: &dyn Transport) -> T {
        tokio::select! {
            biased;
            done = examination => done,
            never = self.show_if_late(transport), if self.enabled => match never {},
        }
    }

    async fn show_if_late(&self, transport: &dyn Transport) -> Infallible {
        transport.pause(LATE / 2).await;
        if !self.has_verdict.get() {
            let cluster = &self.settings.cluster;
            let evidence = observe_with_evidence(cluster, transport, Span(LATE * 2), Depth::Brief).await;
            let around = Circumstances { now: self.context.now(), inventory: self.settings.knows_hosts, voters: None };
            let health = verdict(&evidence, cluster, around);
            if !self.has_verdict.get() && health.verdict == ClusterVerdict::Degraded {
                let late = evidence.observed.members.iter().filter(|state| state.standing != MemberHealth::Healthy);
                let late: Vec<String> = late.map(host_or_endpoint).collect();
                let message =
                    if late.is_empty() { "Checking...".to_owned() } else { format!("Checking {}...", and_list(&late)) };
                self.show_waiting(&evidence, &health, &message);
            }
        }
        std::future::pending().await
    }

    pub(super) fn end(&self) {
        self.context.ui.end_preview();
    }
}
