//! On a terminal, `health` shows what etcd reports at once, and adds the findings of each host as it responds.

use std::cell::Cell;
use std::convert::Infallible;

use super::{LATE, with_flags};
use crate::base::duration::Span;
use crate::findings::Report;
use crate::observe::{Depth, Evidence, observe_with_evidence};
use crate::procedures::health::verdict::{Circumstances, ClusterVerdict, Health, verdict};
use crate::session::Context;
use crate::session::settings::Settings;
use crate::transport::Transport;
use crate::ui::health_view::preview_text;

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

    pub(super) fn show(&self, evidence: &Evidence, health: &Health, awaited: &[String]) {
        self.has_verdict.set(true);
        if self.enabled && !awaited.is_empty() {
            self.draw(evidence, health, awaited);
        }
    }

    fn draw(&self, evidence: &Evidence, health: &Health, awaited: &[String]) {
        let (ui, cluster) = (&self.context.ui, &self.settings.cluster);
        let health = with_flags(health, ui.cluster_flags());
        ui.preview(&preview_text(ui, cluster, &evidence.with_last_known_members(cluster), &health, awaited));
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
            // The causes are not known yet, so no hint is shown.
            let health = Health { report: Report::default(), ..verdict(&evidence, cluster, around) };
            if !self.has_verdict.get() && health.verdict == ClusterVerdict::Degraded {
                self.draw(&evidence, &health, &[]);
            }
        }
        std::future::pending().await
    }

    pub(super) fn end(&self) {
        self.context.ui.end_preview();
    }
}
