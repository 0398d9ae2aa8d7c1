//! `etcdops members`: the member list, even without a quorum.

use crate::base::hint::{Hint, etcdops};
use crate::cluster::proxy::USE_MEMBERS;
use crate::session::connection::slow_members::observe_thoroughly;
use crate::session::last_known::remembered::save_observed;
use crate::session::{Context, Exit, Failure};
use crate::ui::{Format, health_view};

pub async fn run(context: &Context) -> Result<Exit, Failure> {
    let ui = &context.ui;
    if ui.options.format == Format::Nagios {
        return Err(
            Failure::usage("`members` does not support -o nagios").hint(etcdops("health").args(["-o", "nagios"]))
        );
    }
    let (settings, transport, timeout) = context.load_and_connect_timed().await?;
    let observed = observe_thoroughly(context, &settings.cluster, &transport, timeout).await.observed;
    if let Some(proxy) = observed.describe_hiding_proxy() {
        return Err(Failure::new(Exit::Unknown, proxy).hint(USE_MEMBERS));
    }
    if ui.is_json() {
        health_view::print_members_json(ui, &settings.cluster, &observed);
    } else {
        ui.data(&health_view::render_members(ui, &observed));
    }
    save_observed(context, &settings, &observed);
    if observed.member_list_known {
        return Ok(Exit::Done);
    }
    ui.warn("cannot get the member list, so the table shows the configured endpoints");
    ui.hint(Hint::when("to see why they do not respond", etcdops("health")));
    Ok(Exit::Unknown)
}
