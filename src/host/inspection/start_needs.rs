//! Reads the records of `inspect_start.sh`.

use std::collections::BTreeMap;

use super::sockets::parse_proc_address;
use crate::base::frame::Frame;
use crate::cluster::certificate::Certificate;
use crate::cluster::host::ServiceKind;
use crate::findings::{Check, Gap};
use crate::host::service::{OwnCertificate, ServiceState};
use crate::host::settings::next_start::list_tls_files;
use crate::host::settings::next_start::needs::{
    DataFiles, Needs, OpenFiles, OutsideProcess, PathFault, PemFile, Purpose, Sockets, StrayFile, UnitFault,
    UnusablePath,
};

const NEEDS_ROOT: &str = "needs root on the host";

pub(super) fn parse_needs(unit: &str, service: &ServiceState, frame: &Frame) -> Needs {
    let mut needs = Needs { unit: find_unit_fault(unit, service, frame), ..Needs::default() };
    let files = list_data_files(service, frame);
    if frame.is_yes("wrapped") || frame.is_yes("private_paths") {
        needs.open_elsewhere = files.as_ref().ok().and_then(|files| Some(files.find_displaced()?.path.clone()));
    }

    let private = || frame.is_yes("private_paths").then(|| "etcd sees other paths than the host".to_owned());
    if let Some(cause) = service.config.unmapped_data.as_ref().map(|reason| reason.message.clone()).or_else(private) {
        let gap = Gap::Unavailable(cause);
        needs.unchecked = [Check::DataFiles, Check::Certificates].map(|check| (check, gap.clone())).into();
        return needs;
    }

    needs.unusable = frame.all_texts("unusable").iter().filter_map(|record| parse_unusable_path(record)).collect();
    needs.prepared = frame.is_yes("prepared");
    needs.pem = parse_pem_files(&frame.text("pem").unwrap_or_default());
    needs.sockets = parse_sockets(frame).filter(|_| service.config.container.is_none());
    needs.outside_unit = frame.text("outside_unit").and_then(|record| {
        let (pid, user) = record.split_once(' ')?;
        let is_holder = service.storage.holders.iter().any(|holder| holder.split(' ').next() == Some(pid));
        Some(OutsideProcess { pid: pid.parse().ok().filter(|_| is_holder)?, user: user.to_owned() })
    });

    let files = if needs.open_elsewhere.is_some() { Err("a script starts etcd with other paths") } else { files };
    match files {
        Ok(files) => needs.stored = Some(files),
        Err(reason) => needs.unchecked.push((Check::DataFiles, Gap::Unavailable(reason.to_owned()))),
    }

    if frame.bytes("needs_tested").is_some() {
        let has_version =
            frame.text("versions").is_some_and(|text| text.contains("etcd Version") || text.contains("etcd version"));
        needs.broken_binary = frame.text("binary").filter(|path| path.starts_with('/') && !has_version);
    } else if needs.unit.is_none() {
        let gap = Gap::Unavailable("testing file permissions needs root and setpriv".to_owned());
        needs.unchecked.push((Check::Configuration, gap));
    }

    if let Some(gap) = find_certificate_gap(service, &needs) {
        needs.unchecked.push((Check::Certificates, gap));
    }
    needs
}

/// TLS files that the script did not find in the settings, as needs for a second round.
pub(super) fn list_untested_tls_files(service: &ServiceState, frame: &Frame) -> Vec<String> {
    let Some(tested) = frame.text("needs") else { return Vec::new() };
    let paths = list_tls_files(&service.config).filter(|(_, path)| path.starts_with('/'));
    paths.map(|(_, path)| format!("t{path}")).filter(|need| !tested.lines().any(|line| line == need)).collect()
}

/// The flags of the next start that the running etcd does not have. Only the binary knows whether they exist.
pub fn list_new_flags(service: &ServiceState, frame: &Frame) -> Vec<String> {
    let flag = |word: &str| Some(format!("--{}", word.strip_prefix("--")?.split('=').next()?));
    let command = frame.text("cmdline").unwrap_or_default();
    if service.software.version.is_none()
        || frame.bytes("binary").is_none()
        || frame.is_yes("wrapped")
        || command.is_empty()
    {
        return Vec::new();
    }
    let running: Vec<String> = command.split('\0').filter_map(flag).collect();
    let next = service.config.arguments.iter().filter_map(|word| flag(word));
    next.filter(|flag| flag.len() > 2 && !running.contains(flag) && !flag.contains(char::is_control)).collect()
}

fn find_unit_fault(unit: &str, service: &ServiceState, frame: &Frame) -> Option<UnitFault> {
    if let Some(unit) = service.unit.masked.clone().or_else(|| frame.text("unit_masked")) {
        return Some(UnitFault::Masked(unit));
    }
    let has_unit = matches!(service.kind, ServiceKind::Systemd | ServiceKind::Container);
    let deleted = frame.text("unit_deleted").or_else(|| (has_unit && !service.unit.exists).then(|| unit.to_owned()));
    deleted.map(UnitFault::Deleted).or_else(|| frame.text("no_account").map(UnitFault::NoAccount))
}

fn parse_unusable_path(record: &str) -> Option<UnusablePath> {
    let mut lines = record.lines();
    let (purpose, path) = lines.next()?.split_at_checked(1)?;
    let purpose = match purpose {
        "r" => Purpose::ConfigFile,
        "t" => Purpose::Tls,
        "w" => Purpose::DataFile,
        "d" => Purpose::DataDirectory,
        "c" => Purpose::Enter,
        "x" => Purpose::Execute,
        "l" => Purpose::Log,
        "o" => Purpose::UnitOutput,
        _ => return None,
    };

    let fault = match lines.next()? {
        "missing" => PathFault::Missing,
        "closed" => PathFault::Closed,
        "read-only" => PathFault::ReadOnly,
        "immutable" => PathFault::Immutable,
        "not-executable" => PathFault::NotExecutable,
        _ => PathFault::Denied,
    };

    let at = lines.next().filter(|at| !at.is_empty()).unwrap_or(path).to_owned();
    let (owner, mode) = lines.next().and_then(|line| line.split_once(' ')).unwrap_or(("unknown", "unknown"));
    Some(UnusablePath { path: path.to_owned(), purpose, fault, at, owner: owner.to_owned(), mode: mode.to_owned() })
}

pub(super) fn parse_pem_files(text: &str) -> BTreeMap<String, PemFile> {
    let mut files: BTreeMap<String, PemFile> = BTreeMap::new();
    let mut current = "";
    for (kind, value) in text.lines().filter_map(|line| line.split_once(' ')) {
        let (path, certificate) = value.split_once('\t').unwrap_or((value, ""));
        if kind != "certificate" {
            current = path;
        }
        let file = files.entry(current.to_owned()).or_default();
        match kind {
            "certificate" => {
                file.certificates += &format!("-----BEGIN CERTIFICATE-----\n{value}\n-----END CERTIFICATE-----\n");
            }
            "key" => file.has_key = true,
            "compared" => file.key_of = Some(Vec::new()),
            "pair" => file.key_of.get_or_insert_default().push(certificate.to_owned()),
            _ => {}
        }
    }
    files
}

fn find_certificate_gap(service: &ServiceState, needs: &Needs) -> Option<Gap> {
    let reason = |(_, path): (&str, &str)| match needs.pem.get(path) {
        _ if needs.unusable.iter().any(|one| one.path == path) => None,
        None if !path.starts_with('/') => Some(format!("{path} is a relative path")),
        None => Some(format!("cannot read {path}")),
        Some(file) => (file.has_key && file.key_of.is_none()).then(|| format!("checking {path} needs openssl")),
    };
    list_tls_files(&service.config).find_map(reason).map(Gap::Unavailable)
}

fn parse_sockets(frame: &Frame) -> Option<Sockets> {
    let own = frame.text("own_sockets")?;
    let listening = frame.text("listen")?;
    let mut sockets = Sockets::default();
    for (address, inode) in listening.lines().filter_map(|line| line.strip_prefix("socket ")?.split_once('=')) {
        let list = if own.split(' ').any(|own| own == inode) { &mut sockets.own } else { &mut sockets.foreign };
        list.extend(parse_proc_address(address));
    }
    // Otherwise etcd listens in another network namespace.
    (!sockets.own.is_empty()).then_some(sockets)
}

/// The certificates that etcd presents after its next start.
pub(super) fn list_own_certificates(service: &ServiceState) -> Vec<OwnCertificate> {
    let has_peer_tls = service.config.value("listen-peer-urls").is_some_and(|urls| urls.contains("https:"));

    let mut found = Vec::new();
    for (key, path) in list_tls_files(&service.config) {
        let is_presented = key.ends_with("cert-file") && (has_peer_tls || !key.starts_with("peer-"));
        let file = service.start_environment.needs.pem.get(path).filter(|_| is_presented);
        if let Some(Certificate { not_before, not_after, .. }) =
            file.and_then(|file| Certificate::first_from_pem(&file.certificates))
        {
            found.push(OwnCertificate { path: path.to_owned(), not_before, not_after });
        }
    }
    found
}

fn list_data_files(service: &ServiceState, frame: &Frame) -> Result<DataFiles, &'static str> {
    let data = service.storage.data_dir.as_deref().filter(|path| path.starts_with('/'));
    let data = data.ok_or("the data directory is unknown")?;
    let on_disk = frame.text("on_disk").filter(|_| service.process.read_error.is_none()).ok_or(NEEDS_ROOT)?;
    let wal_dir = service.storage.wal_dir.clone().unwrap_or_else(|| format!("{data}/member/wal"));
    if !wal_dir.starts_with('/') {
        return Err("wal-dir is a relative path");
    }

    let db = format!("{data}/member/snap/db");
    let wal_dir = format!("{wal_dir}/");
    let wal_name = |path: &str| path.strip_prefix(&wal_dir).filter(|name| !name.contains('/')).map(str::to_owned);
    let mut wal: Vec<String> = on_disk.lines().filter_map(wal_name).collect();
    wal.sort();
    wal.dedup();

    let stray = frame.text("stray").unwrap_or_default();
    let mapped = frame.text("mapped").unwrap_or_default();
    let is_db = |path: &&str| path.rsplit('/').next().is_some_and(|name| name.starts_with("db"));
    let open = frame.text("held").map(|held| OpenFiles {
        db: held.lines().any(|path| path == db),
        wal: held.lines().any(|path| wal_name(path).is_some()),
        stray_db: stray.lines().find(is_db).or_else(|| mapped.lines().next()).map(parse_stray_file),
        stray_wal: stray.lines().find(|path| !is_db(path)).map(parse_stray_file),
    });
    let needs_no_db = !wal.is_empty() && service.software.version.is_some_and(|version| !version.has_v3_api());
    let has_db = needs_no_db || on_disk.lines().any(|path| path == db);
    Ok(DataFiles { has_db, wal, snapshot: service.storage.raft_snapshot, open })
}

fn parse_stray_file(link: &str) -> StrayFile {
    let path = link.strip_suffix(" (deleted)");
    StrayFile { path: path.unwrap_or(link).to_owned(), deleted: path.is_some() }
}
