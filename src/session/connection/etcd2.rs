//! Refuses the commands that do not work with etcd 2.

use crate::cluster::version::table::{describe_etcd_2_limit, describe_etcd_2_upgrade, works_on_etcd_2};
use crate::session::{Context, Failure};
use crate::transport::etcd2::{Etcd2Gate, Sighting};

/// Runs the context's command. If it needs etcd 3 and finds etcd 2, it is refused before its first change.
pub(crate) async fn run_behind_gate<T>(
    context: &Context,
    command: impl AsyncFnOnce(&Context) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let name = &context.global.command;
    if works_on_etcd_2(name) {
        return command(&Context { etcd2_gate: None, ..context.clone() }).await;
    }

    let gate = Etcd2Gate::default();
    let gated = Context { etcd2_gate: Some(gate.clone()), ..context.clone() };
    let Sighting { place, version } = tokio::select! {
        biased;
        sighting = gate.wait_for_sighting() => sighting,
        result = command(&gated) => return result,
    };

    context.ui.set_status(None);
    Err(Failure::refused(format!("cannot use `{name}`: {place} has etcd 2"))
        .cause(describe_etcd_2_limit(version))
        .cause("nothing was changed")
        .hint(describe_etcd_2_upgrade(version)))
}
