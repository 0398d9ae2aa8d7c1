//! `--all`: runs a command for every cluster of the inventory. A cluster that fails does not stop the others.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::{self, Stream};
use serde_json::{Value, json};
use tokio::sync::{Semaphore, oneshot};

use super::settings::{GlobalOptions, LoadedInventory, control_plane, load_inventory};
use super::{Context, Exit, Failure};
use crate::base::hint::etcdops;
use crate::base::sort::StableSort;
use crate::cluster::inventory::Inventory;
use crate::playground::layout::CLUSTER as PLAYGROUND;
use crate::transport::process;
use crate::ui::Captured;
use crate::ui::text::count;

/// A cluster that takes longer is probably waiting for a timeout, and no longer counts as busy.
const BUSY_FOR: Duration = Duration::from_millis(500);
/// The stack of the main thread, on which a command for one cluster runs.
const STACK_BYTES: usize = 8 << 20;

/// How many clusters are in progress at once.
#[derive(Clone, Copy)]
pub(crate) struct Parallelism {
    busy: usize,
    /// Including the clusters that have taken longer than [`BUSY_FOR`].
    total: usize,
}

impl Parallelism {
    /// For small requests to etcd. Monitoring needs the result in time even if many clusters hang.
    pub(crate) const QUERIES: Self = Self { busy: 24, total: 128 };
    /// For commands that transfer databases or start processes for each host.
    const COMMANDS: Self = Self { busy: 4, total: 4 };
}

pub(crate) struct Fleet<'a> {
    context: &'a Context,
    loaded: Arc<LoadedInventory>,
    pub(crate) names: Vec<String>,
}

/// The end of a command for one cluster.
struct Outcome {
    cluster: String,
    result: Result<Exit, Failure>,
    output: Captured,
}

impl Outcome {
    fn exit(&self) -> Exit {
        self.result.as_ref().map_or_else(|failure| failure.exit, |exit| *exit)
    }

    fn to_json(&self) -> Value {
        let output: Vec<Value> =
            serde_json::Deserializer::from_str(&self.output.stdout()).into_iter().map_while(Result::ok).collect();
        let error = self.result.as_ref().err().map(Failure::one_line);
        json!({ "cluster": self.cluster, "exit_code": self.exit().code(), "error": error, "output": output })
    }
}

impl<'a> Fleet<'a> {
    /// The clusters of the inventory. The playground counts only if there is no other.
    pub(crate) fn load(context: &'a Context) -> Result<Self, Failure> {
        let global = &context.global;
        if global.cluster.is_some() || !global.endpoints.is_empty() || global.discovery_srv.is_some() {
            return Err(Failure::usage("cannot combine --all with a flag that selects one cluster")
                .hint("remove --cluster, --endpoints and --discovery-srv"));
        }
        let process_env = context.process_env();
        let loaded = load_inventory(global, &process_env)?;
        let mut names: Vec<String> = loaded.inventory.names().into_iter().map(str::to_owned).collect();
        if names.len() > 1 {
            names.retain(|name| name != PLAYGROUND);
        } else if names.is_empty() {
            process_env
                .find_control_plane()?
                .ok_or_else(|| Failure::usage("no cluster is configured").hint(etcdops("init")))?;
            names.push(control_plane::NAME.to_owned());
        }
        // Three members of each of a hundred clusters take more connections than a shell allows by default.
        process::raise_open_file_limit();
        Ok(Self { context, loaded: Arc::new(loaded), names })
    }

    pub(crate) fn inventory(&self) -> &Inventory {
        &self.loaded.inventory
    }

    /// Runs `task` with the name and the context of each cluster, and yields the results as they arrive.
    pub(crate) fn for_each<T>(
        &self,
        limits: Parallelism,
        task: &impl AsyncFn(&str, Context) -> T,
    ) -> impl Stream<Item = T> {
        let busy = Arc::new(Semaphore::new(limits.busy));
        let tasks = self.names.iter().map(move |name| {
            let busy = Arc::clone(&busy);
            async move {
                let permit = busy.acquire().await;
                let global = GlobalOptions { cluster: Some(name.clone()), ..self.context.global.clone() };
                let context = Context { global, fleet: Some(Arc::clone(&self.loaded)), ..self.context.clone() };
                let mut running = Box::pin(task(name, context));
                if let Ok(result) = tokio::time::timeout(BUSY_FOR, &mut running).await {
                    return result;
                }
                drop(permit);
                running.await
            }
        });
        stream::iter(tasks).buffer_unordered(limits.total)
    }

    /// Runs a command as it runs for one cluster, and prints the output of each cluster in one piece. Returns the most
    /// severe exit code.
    pub(crate) async fn run<C>(&self, command: C) -> Result<Exit, Failure>
    where
        C: AsyncFn(&Context) -> Result<Exit, Failure> + Send + Sync + 'static,
    {
        let ui = &self.context.ui;
        let command = Arc::new(command);
        self.context.ask_sudo_password(&self.names).await?;

        let task = async |name: &str, context: Context| {
            let (ui, output) = ui.capture_cluster(name);
            let result = run_on_thread(Context { ui: Arc::clone(&ui), ..context }, Arc::clone(&command)).await;
            if let Err(failure) = &result {
                failure.show(&ui);
            }
            Outcome { cluster: name.to_owned(), result, output }
        };

        let mut pending = pin!(self.for_each(Parallelism::COMMANDS, &task));
        let mut outcomes = Vec::new();
        let total = count(self.names.len(), "cluster");
        loop {
            ui.set_status(Some(&format!("Finished {} of {total}", outcomes.len())));
            let Some(outcome) = pending.next().await else { break };
            ui.replay_cluster(&outcome.cluster, &outcome.output);
            outcomes.push(outcome);
        }
        ui.set_status(None);

        outcomes.stable_sort_by(|one, other| one.cluster.cmp(&other.cluster));
        if ui.is_json() {
            let clusters: Vec<Value> = outcomes.iter().map(Outcome::to_json).collect();
            ui.json(&json!({ "schema": "etcdops/fleet-results/v1", "clusters": clusters }));
        }

        let failed = outcomes.iter().filter(|outcome| outcome.exit() != Exit::Done);
        let failed: Vec<&str> = failed.map(|outcome| outcome.cluster.as_str()).collect();
        if failed.is_empty() {
            ui.info(&format!("Finished {total}."));
        } else {
            ui.warn(&format!("errors or problems in {} of {total}: {}", failed.len(), failed.join(", ")));
        }
        Ok(outcomes.iter().map(Outcome::exit).fold(Exit::Done, Exit::most_severe))
    }
}

/// A command blocks its thread while it verifies a backup, which would make the requests of other clusters time out.
async fn run_on_thread<C>(context: Context, command: Arc<C>) -> Result<Exit, Failure>
where
    C: AsyncFn(&Context) -> Result<Exit, Failure> + Send + Sync + 'static,
{
    let runtime = tokio::runtime::Handle::current();
    let (sender, receiver) = oneshot::channel();
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    // Each cluster has its own gate, so that one with etcd 2 does not stop the others.
    let run = move || {
        runtime.block_on(super::connection::etcd2::run_behind_gate(&context, async |context| command(context).await))
    };
    thread
        .spawn(move || drop(sender.send(run())))
        .map_err(|error| Failure::refused("failed to start a thread").cause(error.to_string()))?;
    receiver.await.unwrap_or_else(|_| Err(Failure::bug("the command panicked")))
}
