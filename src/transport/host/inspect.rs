//! Interprets the raw facts that the host reports about its service.

mod boot;
mod directories;
mod dirs;
mod identity;
mod needs;
mod process;
mod storage;
mod v2_log;

use std::collections::{BTreeMap, BTreeSet};
use std::env::consts::{ARCH, OS};
use std::net::IpAddr;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

pub(super) use self::needs::new_flags;
use super::frame::Frame;
use crate::base::sort::CollectMap;
use crate::cluster::host::{Host, ServiceKind};
use crate::cluster::version::Version;
use crate::host::service::{self, Agent, HostClock, ServiceState, Traces, UnitStatus, parse_revert_timers, titled};
use crate::host::settings::{self, ConfigState, Doubt};

/// Reads the records of `inspect_service.sh`.
pub(super) fn read(host: &Host, frame: &Frame) -> ServiceState {
    let mut service = ServiceState::default();
    read_versions(&mut service, frame);

    let mut config = service::manager(host).read(host, frame, &mut service);
    config.exists = service.unit.exists || service.unit.masked.is_some();
    service.unit.exec_start.clone_from(&config.arguments);
    process::read(&mut service, &config, frame);
    service.at_next_start = settings::diff_settings(&service.settings, &config.settings);
    service.unreadable = config.unreadable();
    service.config = Arc::new(config);

    dirs::read(host, &mut service, frame);
    storage::read(&mut service, frame);
    service.start_environment.needs = needs::read(&host.service.unit, &service, frame);
    service.own_certificates = needs::list_own_certificates(&service);
    boot::read(&mut service, frame);
    service.network.ports_open = open_ports(host, &service, frame);
    service.identity = identity::read(frame);

    for (name, lines) in titled(frame, "override") {
        let pairs = lines.lines().filter_map(|line| line.split_once('='));
        let settings = pairs.map(|(key, value)| (key.to_owned(), value.to_owned()));
        service.changes.overrides.insert(name, settings.collect_map());
    }
    (service.changes.revert_timers, service.changes.abandoned_revert_timers) = parse_revert_timers(frame);
    service.changes.restart_timer_armed = frame.is_yes("starts_again");

    // k3s and rke2 start and stop their control plane themselves.
    if let Some(urls) = frame.non_empty_text("api_server_endpoints").filter(|_| service.kind != ServiceKind::K3s) {
        service.kubernetes.api_server_endpoints = urls.split(',').map(str::to_owned).collect();
        service.kubernetes.api_server_manifest = frame.text("api_server_manifest").unwrap_or_default();
    }

    service.traces = Traces {
        kubeadm: frame.is_yes("kubeadm"),
        usual_data: frame.is_yes("usual_data"),
        api_server_certificate: frame.non_empty_text("api_server_certificate"),
        certificates: needs::pem_files(&frame.text("nearby_pem").unwrap_or_default()),
        agents: frame.all_texts("agent").iter().filter_map(|name| Agent::parse(name)).collect(),
    };
    service
}

/// The host's clock, from an inspection that lasted from `sent` to `received`.
pub(super) fn read_clock(sent: Timestamp, frame: &Frame, received: Timestamp) -> Option<HostClock> {
    let parse_time = |text: &String| {
        let (seconds, fraction) = text.split_once('.')?;
        // Not every `date` has nanoseconds.
        let fraction = SignedDuration::from_nanos(fraction.parse().unwrap_or_default());
        Timestamp::from_second(seconds.parse().ok()?).ok()?.checked_add(fraction).ok()
    };
    let times: Vec<Timestamp> = frame.all_texts("clock").iter().filter_map(parse_time).collect();
    Some(HostClock::measure(sent, times.try_into().ok()?, received))
}

/// The state of the unit alone, from the records of `inspect_unit.sh`.
pub(super) fn read_unit(host: &Host, frame: &Frame) -> UnitStatus {
    read(host, frame).unit_status()
}

/// The configuration alone, from the records of `read_config.sh`.
pub(super) fn read_config(host: &Host, frame: &Frame) -> ConfigState {
    let service = read(host, frame);
    let masked = service.masked_unit_error();
    let mut config = Arc::unwrap_or_clone(service.config);
    config.doubts.splice(0..0, masked.map(Doubt::about_all_settings));
    config
}

/// Directories and TLS files that matter, but that the script was not given and did not find itself.
pub(super) fn find_uninspected_paths(
    host: &Host,
    service: &ServiceState,
    frame: &Frame,
    asked: &[String],
) -> Vec<String> {
    let inspected: BTreeSet<String> = frame.all_texts("dir").into_iter().chain(asked.iter().cloned()).collect();
    let ground = &service.start_environment;
    let next = [&ground.data, &ground.log].into_iter().flatten().map(|dir| &dir.path);
    let now = [&service.storage.data_dir, &service.storage.wal_dir].into_iter().flatten();
    let missed = now.chain(next).filter(|path| path.starts_with('/') && !inspected.contains(*path));
    let files = [needs::not_tested(service, frame), directories::not_tested(host, service, frame)].concat();
    let files = files.into_iter().filter(|need| !inspected.contains(need));
    missed.cloned().chain(files).collect()
}

/// Client and peer ports with a listener at etcd's own addresses: a proxy may use the same port at another address.
fn open_ports(host: &Host, service: &ServiceState, frame: &Frame) -> Vec<u16> {
    let listening = frame.text("listen").unwrap_or_default();
    let listening: Vec<(IpAddr, u16)> = listening.lines().filter_map(listener).collect();
    let mut ports = BTreeSet::new();
    for (key, known, default) in
        [("listen-client-urls", &host.client_url, 2379), ("listen-peer-urls", &host.peer_url, 2380)]
    {
        let urls = service.settings.get(key).map(|setting| setting.value.clone());
        let urls = urls.or_else(|| known.clone()).unwrap_or_default();
        let mut places: Vec<(Option<IpAddr>, u16)> = urls.split(',').filter_map(place_of).collect();
        if places.is_empty() {
            places.push((None, default));
        }
        let is_open = |(own, port): &(Option<IpAddr>, u16)| {
            let same = |at: &IpAddr| at.is_unspecified() || own.is_none_or(|own| own == *at);
            listening.iter().any(|(at, open)| open == port && same(at))
        };
        ports.extend(places.into_iter().filter(is_open).map(|(_, port)| port));
    }
    ports.into_iter().collect()
}

/// Address and port as /proc/net/tcp shows them: each group of four bytes is one number in the processor's byte order.
fn listener(text: &str) -> Option<(IpAddr, u16)> {
    let (address, port) = text.trim().split_once(':')?;
    let word = |at: usize| Some(u32::from_str_radix(address.get(at..at + 8)?, 16).ok()?.to_le_bytes());
    let bytes = (0..address.len()).step_by(8).map(word).collect::<Option<Vec<_>>>()?.concat();
    let address = match <[u8; 4]>::try_from(bytes.as_slice()) {
        Ok(four) => IpAddr::from(four),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?).to_canonical(),
    };
    Some((address, u16::from_str_radix(port, 16).ok()?))
}

/// Address and port of a URL. Without an address if the URL has a name, or the address that means all.
fn place_of(url: &str) -> Option<(Option<IpAddr>, u16)> {
    let url = url::Url::parse(url.trim()).ok()?;
    let address = match url.host()? {
        url::Host::Ipv4(address) => Some(IpAddr::from(address)),
        url::Host::Ipv6(address) => Some(IpAddr::from(address)),
        url::Host::Domain(_) => None,
    };
    Some((address.filter(|address| !address.is_unspecified()), url.port_or_known_default()?))
}

/// Files and sizes from lines such as `26882210 8:1:… /usr/bin/etcd`.
fn installed(files: &str) -> BTreeMap<String, u64> {
    let file = |line: &str| {
        let mut words = line.splitn(3, ' ');
        let size = words.next()?.parse().ok()?;
        Some((words.nth(1)?.to_owned(), size))
    };
    files.lines().filter_map(file).collect_map()
}

fn read_versions(service: &mut ServiceState, frame: &Frame) {
    service.software.unmet_requirements = service::requirements::read_unmet(frame);
    service.software.utilities = frame.all_texts("program");
    service.software.tool_paths = titled(frame, "tool_path").into_iter().collect();
    let is_noexec =
        frame.text("state_mount").is_some_and(|options| options.split([',', '\n']).any(|one| one == "noexec"));
    let is_foreign = frame.non_empty_text("machine").is_some_and(|machine| (OS, ARCH) != ("linux", machine.trim()));
    service.software.cannot_run_uploads = is_noexec || is_foreign;
    service.software.installed = installed(&frame.text("programs_now").unwrap_or_default());
    for line in frame.text("versions").unwrap_or_default().lines() {
        // etcd 2.0 and etcdctl before 3.1 print no colon.
        let Some((program, version)) =
            line.split_once(':').or_else(|| line.split_once(" version ")).and_then(|(title, version)| {
                let program = title.split_ascii_whitespace().next()?.to_ascii_lowercase();
                Some((program, version.trim().parse::<Version>().ok()?))
            })
        else {
            continue;
        };
        if program == "etcd" {
            service.software.version = Some(version);
        } else {
            service.software.tools.insert(program, version);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_of_a_proxy_at_another_address_is_not_etcds() {
        let open = |urls: &str| {
            // 127.0.0.1:2379, 10.0.0.1:2380, [::]:2381
            let listen = "0100007F:094B\n0100000A:094C\n00000000000000000000000000000000:094D";
            let records = format!("listen:{}\n{listen}\nend x 0\n", listen.len());
            let frame = Frame::parse(records.as_bytes(), "x").unwrap();
            let host =
                Host { client_url: Some(urls.to_owned()), peer_url: Some("http://e:1".to_owned()), ..Host::named("h") };
            open_ports(&host, &ServiceState::default(), &frame)
        };
        for (urls, ports) in [
            ("http://10.0.0.1:2379", &[][..]),
            ("http://127.0.0.1:2379", &[2379][..]),
            ("http://0.0.0.0:2379,http://etcd-1:2380", &[2379, 2380][..]),
            ("http://10.0.0.1:2381", &[2381][..]),
        ] {
            assert_eq!(open(urls), ports, "{urls}");
        }
    }
}
