//! The rehearsal itself: a cluster loses its power, and `etcdops recover` brings it back from the backup, as it would the real one.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::binaries::Binaries;
use super::choice::Rehearsed;
use super::place::Workspace;
use crate::backup_list::StoredBackup;
use crate::base::directory;
use crate::base::files::{create_private_dir, write_private};
use crate::base::hint::SUBCOMMANDS;
use crate::engine::event::{Event, EventKind, Outcome};
use crate::engine::run::store::{Store, StoredRun};
use crate::etcd_files::Manifest;
use crate::etcd_files::manifest::attachments::Attachments;
use crate::playground::{self, Options, PlaygroundError, drill, layout};
use crate::procedures::backup::store::link_or_copy;
use crate::session::Context;
use crate::session::settings::{Environment, Settings};
use crate::step::Effects;
use crate::transport::process::{self, Streams};

/// Empty members are healthy in a second or two.
const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct DrillResult {
    pub(super) took_ms: u64,
    pub(super) without_service_ms: Option<u64>,
    pub(super) failure: Option<String>,
}

pub(super) async fn run(context: &Context, settings: &Settings, chosen: &Rehearsed, place: &Workspace) -> DrillResult {
    let began = Instant::now();
    let failed = |reason: String| DrillResult {
        took_ms: milliseconds(began.elapsed()),
        without_service_ms: None,
        failure: Some(reason),
    };

    if let Err(error) = lost_cluster(context, chosen, &place.root()).await {
        return failed(format!("failed to create the temporary cluster: {error}"));
    }
    let _in_use = mark_in_use(chosen);
    let backup = match provide_backup(chosen, place) {
        Ok(name) => name,
        Err(error) => return failed(format!("failed to link the backup into the temporary cluster: {error}")),
    };

    let recovery = Instant::now();
    let ended = recover(context, settings, chosen, &backup, place).await;
    let took_ms = milliseconds(recovery.elapsed());

    let stored = record(place);
    let without_service = stored.as_ref().and_then(downtime);
    match ended {
        Ok(()) => DrillResult { took_ms, without_service_ms: without_service.map(milliseconds), failure: None },
        Err(reason) => failed(stored.as_ref().and_then(final_message).unwrap_or(reason)),
    }
}

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// A cluster of the same size whose members have all just died.
async fn lost_cluster(context: &Context, chosen: &Rehearsed, root: &Path) -> Result<(), PlaygroundError> {
    let options = Options {
        members: Some(chosen.members),
        etcd: Some(chosen.binaries.etcd.clone()),
        is_rehearsal: true,
        enables_v2: chosen.kept.manifest.content.v2_keys.is_some(),
        timeout: TIMEOUT,
        ..Options::default()
    };
    context.ui.set_status(Some("Creating a temporary cluster"));
    let made = playground::up(root, &options, &|_: &str| ()).await;
    context.ui.set_status(None);
    playground::kill_members(root, &Vec::from_iter(&made?.state.hosts)).await
}

/// Retention keeps a backup while a process has a shared lock on its directory. Without locks, a rehearsal still works.
fn mark_in_use(chosen: &Rehearsed) -> Option<File> {
    if chosen.is_file() {
        return None;
    }
    let dir = directory::open(Path::new(&chosen.kept.path).parent()?).ok()?;
    dir.try_lock_shared().ok()?;
    Some(dir)
}

/// Returns the name under which the recovery finds the backup.
///
/// The recovery sees this one backup, in a backup store of its own: it can neither take another one nor change any.
fn provide_backup(chosen: &Rehearsed, place: &Workspace) -> io::Result<String> {
    let backup = &chosen.kept;
    if chosen.is_file() && backup.manifest.attachments.is_empty() {
        return Ok(backup.manifest.name.clone());
    }

    let cluster_dir = place.dir_for("state").join("etcdops/backups").join(layout::REHEARSAL);
    link_without_attachments(backup, &place.dir_for("original"), &cluster_dir)
}

/// With the attachments, a restore would give the temporary members the settings and private keys of the real ones.
/// The backup is first made available at `original`, outside the store.
fn link_without_attachments(backup: &StoredBackup, original: &Path, store: &Path) -> io::Result<String> {
    // A backup that was given as a path has that path as its name.
    let own_dir = Path::new(&backup.path).parent().and_then(Path::file_name).ok_or(io::ErrorKind::NotFound)?;
    let name = own_dir.to_string_lossy().into_owned();
    let manifest = Manifest { name, attachments: Attachments::default(), ..backup.manifest.clone() };

    let dir = store.join(&manifest.name);
    create_private_dir(&dir).map_err(io::Error::other)?;
    let file = link_or_copy(backup, original)?;
    std::os::unix::fs::symlink(file, dir.join(&manifest.file))?;
    write_private(&dir.join("manifest.json"), &serde_json::to_vec_pretty(&manifest)?).map_err(io::Error::other)?;
    Ok(manifest.name)
}

async fn recover(
    context: &Context,
    settings: &Settings,
    chosen: &Rehearsed,
    backup: &str,
    place: &Workspace,
) -> Result<(), String> {
    let is_silent = context.ui.is_json() || context.ui.options.quiet;
    let argv = arguments(settings, chosen, backup, is_silent);
    let environment = environment(&context.process_env().environment, &chosen.binaries, place);
    let streams = if is_silent { Streams::StderrOnly } else { Streams::Inherited };
    let child = process::spawn_self(&argv, &environment, streams).map_err(|error| error.to_string())?;
    let ended = child.wait_with_output().await.map_err(|error| error.to_string())?;
    if ended.status.success() {
        return Ok(());
    }
    let message = String::from_utf8_lossy(&ended.stderr).trim().to_owned();
    Err(if message.is_empty() {
        "`recover --from-backup` was refused on the temporary cluster".to_owned()
    } else {
        message
    })
}

fn arguments(settings: &Settings, chosen: &Rehearsed, backup: &str, is_silent: bool) -> Vec<String> {
    let mut argv = Vec::new();
    if let Some(identity) = &settings.cluster.backups.encrypt.identity {
        let absolute = std::path::absolute(identity).unwrap_or_else(|_| identity.clone());
        argv.extend(["--identity".to_owned(), absolute.display().to_string()]);
    }
    if is_silent {
        argv.push("--quiet".to_owned());
    }
    // The backup is another cluster's, whose members do serve elsewhere: that is what these two would refuse.
    let recover = ["recover", "--from-backup", backup, "--yes", "--accept", "backup", "--accept", "strangers"];
    argv.extend(recover.map(str::to_owned));
    // The temporary cluster admits only its own client certificate, so it needs no v2 users.
    if chosen.kept.manifest.content.v2_keys.is_some_and(|saved| saved.lacks_accounts) {
        argv.extend(["--accept", "v2_data"].map(str::to_owned));
    }
    argv
}

/// The environment of this process, with the temporary directories and with the chosen binaries first on `$PATH`.
fn environment(own: &Environment, binaries: &Binaries, place: &Workspace) -> Vec<(String, String)> {
    let mut all = own.without_cluster_variables();
    let mut set = |name: &str, value: String| {
        all.retain(|(known, _)| known != name);
        all.push((name.to_owned(), value));
    };
    for (name, dir) in [("XDG_STATE_HOME", "state"), ("XDG_CACHE_HOME", "cache"), ("XDG_DATA_HOME", "data")] {
        set(name, place.dir_for(dir).display().to_string());
    }
    let dir = binaries.etcd.parent().map_or_else(String::new, |dir| dir.display().to_string());
    set("PATH", format!("{dir}:{}", own.get("PATH").unwrap_or("/usr/bin:/bin")));
    // Not as a flag: what the recovery advises is then as short as in a real one.
    set("ETCDOPS_CONFIG", layout::inventory_path(&place.root()).display().to_string());
    set(drill::VARIABLE, place.root().display().to_string());
    all
}

fn record(place: &Workspace) -> Option<StoredRun> {
    let dir: PathBuf = place.dir_for("state").join("etcdops/runs");
    let store = Store::new(dir);
    let newest = store.find_newest(None).ok()??;
    store.load(&newest).ok()
}

/// Why the run failed, without the advice on a cluster that no longer exists.
fn final_message(stored: &StoredRun) -> Option<String> {
    let text = stored.events.iter().rev().find_map(|event| match &event.kind {
        EventKind::Ended { text, .. } => Some(text),
        _ => None,
    })?;

    let mut lines = text.lines();
    let headline = lines.next();
    let causes = lines.filter(|line| !SUBCOMMANDS.iter().any(|name| line.contains(&format!("etcdops {name}"))));
    Some(headline.into_iter().chain(causes).collect::<Vec<_>>().join("\n"))
}

/// From the first stop of etcd until the started members have been waited for: then clients can return.
fn downtime(stored: &StoredRun) -> Option<Duration> {
    let does = |step: &str, test: fn(&Effects) -> bool| {
        let step = stored.plan.steps.iter().find(|planned| planned.path == step);
        step.is_some_and(|step| step.has_effect(test))
    };
    let begun = |event: &&Event, test: fn(&Effects) -> bool| matches!(&event.kind, EventKind::StepStarted { step } if does(step, test));
    let stopped = stored.events.iter().find(|event| begun(event, Effects::stops_etcd))?;
    let mut later = stored.events.iter().skip_while(|event| !begun(event, Effects::is_plain_start));
    let serves = later.find(
        |event| matches!(&event.kind, EventKind::StepEnded { step, outcome: Outcome::Done } if does(step, Effects::only_waits)),
    )?;
    Some(serves.at.duration_since(stopped.at).unsigned_abs())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup_list::samples::sample;
    use crate::etcd_files::manifest::attachments::Attachment;
    use crate::procedures::backup::store::list;

    #[test]
    fn the_temporary_cluster_gets_the_data_without_the_attachments() {
        let root = tempfile::tempdir().unwrap();
        let real = root.path().join("real/nightly");
        create_private_dir(&real).unwrap();
        write_private(&real.join("snapshot.db"), b"data").unwrap();

        let mut backup = sample("./real/nightly", jiff::Timestamp::UNIX_EPOCH);
        backup.path = real.join("snapshot.db").display().to_string();
        backup.manifest.size = 4;
        backup.manifest.attachments.description = Some(Attachment::default());

        let store = root.path().join("store");
        assert_eq!(link_without_attachments(&backup, &root.path().join("original"), &store).unwrap(), "nightly");
        let linked = list(&store).unwrap().backups.remove(0);
        assert!(linked.manifest.is_good() && linked.manifest.attachments.is_empty());
        assert_eq!(std::fs::read(&linked.path).unwrap(), b"data");
    }
}
