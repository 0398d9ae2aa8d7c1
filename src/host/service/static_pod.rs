//! A static pod. Kubelet runs etcd as long as its manifest is in kubelet's directory, so etcdops starts and stops etcd by moving that file.

use super::facts::{RESTARTING, RUNNING, STOPPED, STOPPING, read_process_and_log, set_state};
use super::files::Files;
use super::{Frame, Host, Intent, ServiceManager, ServiceState, SettingsHint};
use crate::base::hint::{Hint, etcdops};
use crate::base::quote::{join, quote};
use crate::cluster::host::ServiceKind;
use crate::cluster::version::Version;
use crate::host::settings::{Blocked, ConfigKind, ConfigState, ConfigText, PendingManifest, manifest};

pub(super) struct StaticPod;

/// The manifest in kubelet's default directory.
const DEFAULT_MANIFEST: &str = "/etc/kubernetes/manifests/etcd.yaml";

impl ServiceManager for StaticPod {
    fn script(&self) -> &'static str {
        concat!(
            include_str!("timers.sh"),
            include_str!("kubelet.sh"),
            include_str!("static_pod.sh"),
            "find_manifests\n"
        )
    }

    fn read_service(&self, _host: &Host, records: &Frame, service: &mut ServiceState) -> ConfigState {
        let files = Files::parse(records);
        let manifests: Vec<ConfigText> = files.all(ConfigKind::Manifest).cloned().collect();
        let aside = records.text("aside").unwrap_or_default();
        let file = |path: &str, kind| files.get(path, kind);
        let dir = KubeletState {
            aside: &aside,
            linked: records.is_yes("linked"),
            changed: records.is_yes("changed"),
            kubelet: records.is_yes("kubelet"),
        };
        let mut config = read_pod_config(&manifests, dir, service.software.version, &file);
        if let Some(manifest) = config.manifest() {
            service.unit.exists = true;
            service.unit.file = Some(live_manifest_path(&manifest.path, &aside));
            service.software.version =
                service.software.version.or_else(|| manifest::read_version(manifest.text.as_deref()?));
        } else {
            config.missing_files = vec![live_manifest_path(&format!("{aside}/etcd.yaml"), &aside)];
        }
        service.kubernetes.pod_logs_dir = records.non_empty_text("pod_logs_dir");
        read_state(service, records, config.live);
        config
    }

    fn manual_commands(
        &self,
        _host: &Host,
        fence: &str,
        intent: Intent<'_>,
        service: Option<&ServiceState>,
    ) -> Option<Vec<String>> {
        let manifest = service.and_then(|service| service.unit.file.as_deref()).unwrap_or(DEFAULT_MANIFEST);
        let logs = service.and_then(|service| service.kubernetes.pod_logs_dir.as_deref()).unwrap_or("/var/log/pods");
        Some(list_manual_commands(fence, intent, manifest, logs))
    }

    fn settings_hint(&self) -> SettingsHint {
        SettingsHint { location: "`command:` of its manifest", command_afterwards: None }
    }

    fn start_hint(&self, host: &Host) -> Hint {
        Hint::after(format!("on {}: journalctl -u kubelet; then", host.name), etcdops("start").arg(&host.name))
    }

    fn log_command(&self, _host: &Host, _since: &str, _until: &str) -> String {
        "crictl logs $(crictl ps -a -q --latest --name '^etcd$')".to_owned()
    }

    fn unsupported_reason(&self, action: &str, _service: &ServiceState) -> Option<String> {
        let reason = "kubeadm chooses the version of a static pod: kubeadm upgrade brings another one";
        (action == "etcd.upgrade").then(|| reason.to_owned())
    }
}

/// The manifest's path while etcd runs, also if it is moved aside.
pub fn live_manifest_path(path: &str, aside: &str) -> String {
    let dir = aside.trim_end_matches(".etcdops").trim_end_matches('/');
    let moved = path.strip_prefix(aside).map(|name| format!("{dir}{name}"));
    moved.unwrap_or_else(|| path.to_owned())
}

/// The path of a changed manifest until etcd is restarted. Kubelet does not read that directory, and the hidden name keeps starts from using it as
/// a manifest.
fn pending_manifest_path(path: &str, aside: &str) -> String {
    let name = path.rsplit('/').next().unwrap_or_default();
    format!("{aside}/.{name}.later")
}

/// The inverse of `pending_manifest_path`.
pub fn find_replaced_manifest(pending: &str) -> Option<String> {
    let (aside, name) = pending.rsplit_once('/')?;
    let name = name.strip_prefix('.')?.strip_suffix(".later")?;
    aside.ends_with(".etcdops").then(|| live_manifest_path(&format!("{aside}/{name}"), aside))
}

/// The state of kubelet and its manifests on a host.
#[derive(Clone, Copy, Debug)]
pub struct KubeletState<'a> {
    /// The directory of the manifests that were moved away from kubelet.
    pub aside: &'a str,
    /// Kubelet runs a changed copy of a manifest that was moved away.
    pub linked: bool,
    /// Settings were changed while etcd ran; they apply from its next start on.
    pub changed: bool,
    /// Kubelet runs.
    pub kubelet: bool,
}

/// The settings for etcd's next start, from the manifests in kubelet's directory and those that were moved away.
pub fn read_pod_config(
    manifests: &[ConfigText],
    dir: KubeletState<'_>,
    version: Option<Version>,
    file: &dyn Fn(&str, ConfigKind) -> ConfigText,
) -> ConfigState {
    let with_etcd = manifests.iter().filter(|file| file.text.as_deref().is_some_and(manifest::runs_etcd));
    let aside = format!("{}/", dir.aside);
    let (moved, mut live): (Vec<_>, Vec<_>) = with_etcd.partition(|file| file.path.starts_with(&aside));
    if dir.linked {
        live.splice(..0, moved.first().copied());
    }
    let Some(chosen) = live.first().or(moved.first()) else {
        return ConfigState::default();
    };

    let version = version.or_else(|| manifest::read_version(chosen.text.as_deref()?));
    let to_pending = |file: &&ConfigText| PendingManifest {
        path: pending_manifest_path(&file.path, dir.aside),
        exists: dir.changed,
    };
    let read = manifest::read((*chosen).clone(), version, file);
    ConfigState {
        pending_manifest: live.first().filter(|_| !dir.linked).map(to_pending),
        live: !live.is_empty(),
        blocked: find_obstacle(&live, dir.kubelet).or(read.blocked),
        ..read
    }
}

fn read_state(service: &mut ServiceState, records: &Frame, live: bool) {
    service.kind = ServiceKind::StaticPod;
    service.unit.enabled = Some(live);
    // Empty if the process has ended.
    let running = records.non_empty_text("process");
    let state = match (running.is_some(), live, records.is_yes("kubelet")) {
        (true, true, _) => RUNNING,
        (true, false, _) => STOPPING,
        (false, true, true) => RESTARTING,
        (false, ..) => STOPPED,
    };
    set_state(service, state);
    service.unit.invocation = running.as_ref().map(|process| process.trim().replace(' ', "-"));
    service.process.main_pid = running.and_then(|process| process.split(' ').next()?.parse().ok());
    read_process_and_log(service, records);
    service.kubernetes.kubelet_reason =
        records.text("kubelet_error").and_then(|line| super::kubelet::parse_pod_error(&line));
    service.changes.fenced = records.text("fence").is_some() && !live;
}

/// A reason to change nothing on this host.
fn find_obstacle(live: &[&ConfigText], has_kubelet: bool) -> Option<Blocked> {
    if let [first, others @ ..] = live
        && !others.is_empty()
    {
        // kubeadm maintains the manifest with the default name.
        let intended = live.iter().find(|file| file.path.ends_with("/etcd.yaml")).unwrap_or(first);
        let others = live.iter().filter(|file| file.path != intended.path);
        let others: Vec<&str> = others.map(|file| file.path.as_str()).collect();
        return Some(Blocked {
            message: format!(
                "kubelet runs every file in its manifest directory, and {} defines etcd as well as {}: either one may run",
                others.join(" and "),
                intended.path
            ),
            remedy: join([&["mv"][..], &others, &["/root/"]].concat()),
        });
    }
    (!has_kubelet).then(|| Blocked {
        message: "kubelet does not run, and nothing else starts and stops etcd there".to_owned(),
        remedy: "systemctl start kubelet".to_owned(),
    })
}

/// A `sed` command for the manifest, which may have been moved away.
fn format_sed_command(script: &str, path: &str, aside: &str) -> String {
    let name = path.rsplit('/').next().unwrap_or_default();
    let places = join(["ls", path, &format!("{aside}/{name}")]);
    format!("sed -i {} $({places} 2>/dev/null)", quote(script))
}

fn list_manual_commands(fence: &str, intent: Intent<'_>, path: &str, logs: &str) -> Vec<String> {
    let (dir, name) = path.rsplit_once('/').unwrap_or(("", path));
    let aside = format!("{dir}.etcdops");
    let move_aside = || {
        vec![
            join(["mkdir", "-p", &aside]),
            join(["mv", path, &format!("{aside}/")]),
            "while pgrep -x etcd; do sleep 1; done".to_owned(),
        ]
    };
    let move_back = join(["mv", &format!("{aside}/{name}"), &format!("{dir}/")]);

    match intent {
        Intent::Inspect => vec!["pgrep -ax etcd".to_owned()],
        Intent::ReadConfig => vec![join(["cat", path])],
        Intent::Log { lines } => vec![format!("tail -n {lines} {}/*_etcd-*/etcd/*.log", join([logs]))],
        Intent::Start { unfence: true, .. } => vec![join(["rm", "-f", fence]), move_back],
        Intent::Start { unfence: false, .. } => vec![move_back],
        Intent::Stop { .. } => move_aside(),
        Intent::Restart => move_aside().into_iter().chain([move_back]).collect(),
        Intent::Fence => {
            let mark = format!("touch {}", quote(fence));
            std::iter::once(mark).chain(move_aside()).collect()
        }
        Intent::Override { settings, .. } => {
            let flags = settings.iter().map(|(key, value)| format!("\\n\\1- --{key}={value}"));
            let flags: String = flags.collect();
            vec![format_sed_command(&format!("s|^\\( *\\)- etcd$|&{flags}|"), path, &aside)]
        }
        Intent::DropOverride { name } => vec![format!("# take the settings of {name} out of {path} again")],
        Intent::Reload => Vec::new(),
    }
}

#[cfg(test)]
mod tests;
