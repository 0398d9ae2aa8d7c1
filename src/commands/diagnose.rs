//! `etcdops diagnose`: why the cluster is slow or keeps electing leaders.

use std::path::{Path, PathBuf};

use crate::base::duration::Span;
use crate::base::files::write_private;
use crate::base::hint::etcdops;
use crate::base::timeouts;
use crate::cluster::proxy::USE_MEMBERS;
use crate::observe::{Depth, observe_with_evidence};
use crate::procedures::diagnosis::archive;
use crate::procedures::diagnosis::collect::{Request, collect};
use crate::procedures::diagnosis::report::Report;
use crate::procedures::diagnosis::samples::{MemberSamples, Samples};
use crate::session::last_known::remembered::read_last_known_state;
use crate::session::{Context, Exit, Failure};
use crate::transport::Transport;
use crate::ui::screen::Screen;
use crate::ui::{Format, OutputOptions, Ui, diagnosis_view};

/// A shorter window has too few probes.
const SHORTEST: Span = Span::seconds(1);
const LONGEST: Span = Span::seconds(600);

#[derive(Clone, Debug, clap::Args)]
pub struct DiagnoseArgs {
    /// Sample for this long, from 1s to 10m
    #[arg(long = "for", value_name = "DURATION", default_value = "10s")]
    pub window: Span,
    /// Read the logs from this long ago
    #[arg(long, value_name = "DURATION", default_value = "1h")]
    pub since: Span,
    /// Also write a .tar.gz without values or secrets
    #[arg(long, value_name = "FILE")]
    pub save: Option<PathBuf>,
}

pub async fn run(context: &Context, args: &DiagnoseArgs) -> Result<Exit, Failure> {
    let ui = &context.ui;
    if ui.options.format == Format::Nagios {
        return Err(
            Failure::usage("`diagnose` does not support -o nagios").hint(etcdops("health").args(["-o", "nagios"]))
        );
    }
    if !(SHORTEST..=LONGEST).contains(&args.window) {
        return Err(Failure::usage(format!("invalid --for duration: it must be from {SHORTEST} to {LONGEST}")));
    }
    if let Some(path) = &args.save {
        check_destination(path)?;
    }

    let (settings, transport, timeout) = context.load_and_connect_timed().await?;
    let cluster = &settings.cluster;
    ui.set_status(Some(&format!("Sampling {} for {}", cluster.name, args.window)));
    if settings.knows_hosts {
        transport.preconnect(&cluster.hosts.iter().map(|host| host.name.as_str()).collect::<Vec<_>>());
    }

    let mut evidence = observe_with_evidence(cluster, &transport, timeout, Depth::Brief).await;
    if let Some(proxy) = evidence.observed.describe_hiding_proxy() {
        return Err(Failure::new(Exit::Unknown, proxy).hint(USE_MEMBERS));
    }
    evidence.apply_last_known_members(cluster, &read_last_known_state(&cluster.name).members);

    // The time for an answer must not count as latency.
    timeouts::wait_until_running().await;
    let request = Request { window: args.window, logs: args.since, timeout, inventory: settings.knows_hosts };
    let samples =
        Box::pin(collect(&settings.cluster, &transport, &evidence.with_last_known_members(cluster), request)).await;
    ui.set_status(None);
    if samples.members.is_empty() {
        let what = format!("cannot diagnose {}: no member or endpoint is known", cluster.name);
        return Err(Failure::new(Exit::Unknown, what).hint(etcdops("health")));
    }

    let mut report = Report::of(&cluster.name, &samples);
    report.next_steps = ui.cluster_flags().adapt(&report.next_steps);
    if ui.is_json() {
        ui.json(&report);
    } else {
        ui.data(&diagnosis_view::render(ui, &report));
    }

    if let Some(path) = &args.save {
        save(path, &samples, &Report::of(&cluster.name, &samples))?;
        ui.info(&format!("\nSaved the diagnosis and its samples to {}.", path.display()));
    }
    Ok(if samples.members.iter().any(MemberSamples::was_measured) { Exit::Done } else { Exit::Unknown })
}

/// Refuses a destination before the time for the sample is spent.
fn check_destination(path: &Path) -> Result<(), Failure> {
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let reason = if path.symlink_metadata().is_ok() {
        "it already exists"
    } else if directory.is_dir() {
        return Ok(());
    } else {
        "its directory does not exist"
    };
    Err(Failure::usage(format!("cannot save to {}: {reason}", path.display())).hint("pass another file to --save"))
}

/// `report` has no connection flags in its commands, because those may name users and files.
fn save(path: &Path, samples: &Samples, report: &Report) -> Result<(), Failure> {
    let (plain, _) = Ui::captured(OutputOptions::default(), Screen::plain(80));
    let screen = diagnosis_view::render(&plain, report);
    let packed = archive::pack(samples, report, &screen).map_err(|error| Failure::from_error(Exit::Refused, &error))?;
    write_private(path, &packed).map_err(|error| Failure::from_error(Exit::Refused, &error))
}
