//! `etcdops backup --follow`: runs the follower, and takes the backups that it asks for.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use serde_json::json;
use tokio::sync::{mpsc, watch};

use super::BackupArgs;
use crate::backup_list::follower::FollowerProcess;
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::base::{clock, machine};
use crate::connect::RealTransport;
use crate::engine::run::operator::look_up_user;
use crate::observe::{Depth, observe};
use crate::op::CallError;
use crate::procedures::backup::store::{BackupStore, Follower, FollowerEvent, release_used_backups};
use crate::procedures::jobs::record::Timer;
use crate::session::act::{non_empty_parameters, plan_and_run_on};
use crate::session::bastion::signals::{self, Shutdown};
use crate::session::input::act_options::{ActOptions, Parameters};
use crate::session::input::confirm::confirm_yes_no;
use crate::session::last_known::remembered::save_observed;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};

/// Without `--scheduled`. `health` reports a backup that is much older.
const DEFAULT_BASE_INTERVAL: Span = Span::seconds(24 * 3600);
/// After failing for this long, the follower reads its inventory and certificates again.
const RELOAD_AFTER: Duration = Duration::from_secs(30);
const INVENTORY_CHECK_PERIOD: Duration = Duration::from_secs(2);
const ADOPTION_TIME: Duration = Duration::from_secs(5);
/// The first observation waits until a recovery that has just ended has recorded its own result.
const FIRST_OBSERVATION_DELAY: Duration = Duration::from_secs(10);
const OBSERVATION_PERIOD: Duration = Duration::from_mins(1);

/// Why one follower has ended.
enum Ending {
    Stopped,
    /// A new follower continues with the current settings.
    Reload,
    Failed(Failure),
}

struct Supervisor<'a> {
    context: &'a Context,
    args: &'a BackupArgs,
    process: FollowerProcess,
    shutdown: watch::Receiver<Option<Shutdown>>,
    progress: Progress,
    outage: Option<Outage>,
    /// When the last known state of the cluster is saved next. `None` while no changes are stored.
    next_observation: Option<Instant>,
}

/// Until changes are stored, an error ends the command, because its cause is probably permanent.
enum Progress {
    Connecting,
    AwaitingBase,
    /// The first backup has failed, perhaps only in its upload. The follower can still start on it until this time.
    BaseFailed(Failure, Instant),
    Storing,
}

/// The time in which the follower stores nothing.
struct Outage {
    since: Instant,
    /// Each error is printed once, and not for each attempt.
    printed: BTreeSet<String>,
}

pub(super) async fn run(context: &Context, args: &BackupArgs) -> Result<Exit, Failure> {
    let mut settings = context.settings_with_password(None).await?;
    let store = open_store(&settings)?;
    let mut transport = Arc::new(context.connect(&settings).await?);

    if args.act.is_dry_run() {
        plan_and_run_on(context, &args.act, &settings, transport.as_ref(), "backup", &parameters(args)).await?;
        context.ui.info("\nWith --follow, such a backup is the base, and every later write is stored next to it.");
        return Ok(Exit::Done);
    }

    let lock = store.lock_for_following().map_err(|error| {
        Failure::refused(format!("cannot follow {}: {}", settings.cluster.name, error.message))
            .hint(Hint::when("to see how far it has come", etcdops("health")))
    })?;
    if settings.cluster.backups.has_any_retention() {
        let question = format!("Follow {}?", settings.cluster.name);
        let detail = "Each new base applies the retention rules. To see what they delete now, add --plan.".to_owned();
        confirm_yes_no(context, question, vec![detail], args.act.yes, "nothing was changed").await?;
    }

    let mut supervisor = Supervisor {
        context,
        args,
        process: describe_process(args),
        shutdown: signals::watch_for_shutdown(),
        // A scheduler would only start it again.
        progress: if args.job.scheduled.is_some() { Progress::Storing } else { Progress::Connecting },
        outage: None,
        next_observation: None,
    };
    loop {
        match supervisor.follow(&settings, &transport).await? {
            Ending::Stopped => break,
            Ending::Failed(failure) => {
                store.remove_unused_follower_record(&lock);
                return Err(failure);
            }
            Ending::Reload => match reload(context, &settings).await {
                Ok((new_settings, new_transport)) => (settings, transport) = (new_settings, Arc::new(new_transport)),
                Err(failure) => context.ui.warn(&format!("keeping the previous settings: {}", failure.one_line())),
            },
        }
    }

    // After any other signal, `health` reports that the follower is gone.
    if *supervisor.shutdown.borrow() == Some(Shutdown::ByOperator) {
        store.mark_follower_ended(&lock).map_err(|error| Failure::from_error(Exit::Failed, &error))?;
    }
    context.ui.info("Stopped. The next `backup --follow` continues from here.");
    Ok(Exit::Done)
}

fn open_store(settings: &Settings) -> Result<BackupStore, Failure> {
    let store = BackupStore::for_cluster(&settings.cluster);
    let store = store.ok_or_else(|| Failure::bug("the settings have no backup store"))?;
    store.clone().check_access().map_err(|denied| Failure::refused(denied.reason).hint(denied.hint))?;
    Ok(store)
}

async fn reload(context: &Context, earlier: &Settings) -> Result<(Settings, RealTransport), Failure> {
    let settings = context.settings_with_password(Some(earlier)).await?;
    if settings.cluster.backup_store_dir() != earlier.cluster.backup_store_dir() {
        return Err(Failure::refused("the backup store has changed, which needs a restart of the follower"));
    }
    let transport = context.connect(&settings).await?;
    Ok((settings, transport))
}

fn describe_process(args: &BackupArgs) -> FollowerProcess {
    let timer = args.job.own_timer();
    FollowerProcess {
        machine: machine::host_name(),
        account: look_up_user(),
        started: clock::now(),
        service: timer.as_ref().map(Timer::follower_unit),
        is_user_unit: timer.is_some_and(|timer| timer.is_user_unit),
    }
}

fn parameters(args: &BackupArgs) -> Parameters {
    non_empty_parameters([("boot", json!(args.boot.then_some(true)))])
}

fn read_modification_time(settings: &Settings) -> Option<SystemTime> {
    std::fs::metadata(settings.file.as_ref()?).ok()?.modified().ok()
}

impl Supervisor<'_> {
    /// Runs one follower to its end.
    async fn follow(&mut self, settings: &Settings, transport: &Arc<RealTransport>) -> Result<Ending, Failure> {
        let (events, mut received) = mpsc::unbounded_channel();
        let has_timer = self.process.service.is_some();
        let follower = Follower {
            store: open_store(settings)?,
            cluster: settings.cluster.clone(),
            etcd: transport.etcd().with_own_connections(),
            transport: transport.clone(),
            timeout: settings.query_timeout(),
            base_interval: (!has_timer).then_some(self.args.job.scheduled.unwrap_or(DEFAULT_BASE_INTERVAL)),
            process: self.process.clone(),
            events,
        };

        let (stop, is_stopped) = watch::channel(());
        let mut running = tokio::spawn(follower.run(is_stopped));
        let (ending, result) = tokio::select! {
            result = &mut running => (Ending::Stopped, result),
            ending = self.supervise(settings, transport, &mut received) => {
                drop(stop);
                (ending, running.await)
            }
        };

        let result = result.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()));
        result.map_err(|error| Failure::from_error(Exit::Failed, &error))?;
        Ok(ending)
    }

    async fn supervise(
        &mut self,
        settings: &Settings,
        transport: &RealTransport,
        events: &mut mpsc::UnboundedReceiver<FollowerEvent>,
    ) -> Ending {
        let modified = read_modification_time(settings);
        let began = Instant::now();
        let mut checks = tokio::time::interval(INVENTORY_CHECK_PERIOD);

        loop {
            let event = tokio::select! {
                biased;
                _ = self.shutdown.wait_for(Option::is_some) => return Ending::Stopped,
                Some(event) = events.recv() => Some(event),
                _ = checks.tick() => None,
            };
            if let Some(event) = event {
                match self.handle(event, settings).await {
                    Some(ending) => return ending,
                    None => continue,
                }
            }

            if let Progress::BaseFailed(failure, deadline) = &self.progress
                && *deadline <= Instant::now()
            {
                return Ending::Failed(failure.clone());
            }
            let is_stuck = self.outage.as_ref().is_some_and(|outage| began.max(outage.since).elapsed() > RELOAD_AFTER);
            if is_stuck || read_modification_time(settings) != modified {
                return Ending::Reload;
            }
            self.observe_if_due(settings, transport).await;
        }
    }

    async fn handle(&mut self, event: FollowerEvent, settings: &Settings) -> Option<Ending> {
        let ui = &self.context.ui;
        match event {
            FollowerEvent::Storing { base, member, revision } => {
                self.progress = Progress::Storing;
                self.outage = None;
                self.next_observation = Some(Instant::now() + FIRST_OBSERVATION_DELAY);
                ui.info(&format!("Following {member} from revision {revision}. Base: {base}"));
            }
            FollowerEvent::NeedsBase { reason, done } => {
                ui.info(&format!("Taking a backup, because {reason}."));
                let taken = self.take_base(settings).await;
                let _ = done.send(taken.as_ref().err().map(Failure::one_line));
                self.note_base(taken);
            }
            FollowerEvent::Interrupted(error) if matches!(self.progress, Progress::Connecting) => {
                return Some(Ending::Failed(Failure::refused(format!("failed to {error}")).hint(etcdops("health"))));
            }
            FollowerEvent::Interrupted(error) => self.report_interruption(&error),
            FollowerEvent::KeysChanged => return Some(Ending::Reload),
            FollowerEvent::Info(text) => ui.info(&text),
            FollowerEvent::Warning(text) => ui.warn(&text),
        }
        None
    }

    /// Uses a new transport, because one remembers the hosts that did not respond.
    async fn take_base(&self, settings: &Settings) -> Result<(), Failure> {
        let context = self.context;
        let options = ActOptions { is_confirmed: true, is_previewed: true, ..self.args.act.clone() };
        let transport = context.connect(settings).await?;

        let taken = plan_and_run_on(context, &options, settings, &transport, "backup", &parameters(self.args)).await;
        context.ui.set_status(None);
        release_used_backups();
        taken.map(drop)
    }

    fn note_base(&mut self, taken: Result<(), Failure>) {
        // The follower is connected, so a reload would only discard the changes that wait for this base.
        self.outage = None;
        if let Err(failure) = &taken {
            self.context.ui.warn(&failure.one_line());
        }

        if matches!(self.progress, Progress::Connecting | Progress::AwaitingBase) {
            self.progress = match taken {
                Ok(()) => Progress::AwaitingBase,
                Err(failure) => Progress::BaseFailed(failure, Instant::now() + ADOPTION_TIME),
            };
        }
    }

    fn report_interruption(&mut self, error: &CallError) {
        self.next_observation = None;
        let outage = self.outage.get_or_insert_with(|| Outage { since: Instant::now(), printed: BTreeSet::new() });

        let text = format!("failed to {error}. Trying again.");
        if outage.printed.insert(text.clone()) {
            self.context.ui.warn(&text);
        }
    }

    /// If the members are wiped or rolled back, the follower takes a base within seconds. Only the last known state
    /// marks that backup as suspect, and so keeps it from replacing the chain as the default of a restore.
    async fn observe_if_due(&mut self, settings: &Settings, transport: &RealTransport) {
        if self.next_observation.is_none_or(|due| due > Instant::now()) {
            return;
        }
        self.next_observation = Some(Instant::now() + OBSERVATION_PERIOD);

        let observed = observe(&settings.cluster, transport, settings.query_timeout(), Depth::Brief).await;
        if observed.quorum_verified {
            save_observed(self.context, settings, &observed);
        }
    }
}
