//! The screens of `diagnose`, and the content of its archive.

use std::io::Read;

use etcdops::base::secret::{Secret, register};
use etcdops::cluster::member::Id;
use etcdops::cluster::metrics::Metrics;
use etcdops::op::host::sample::{HostSample, Traffic, Writer};
use etcdops::procedures::diagnosis::archive;
use etcdops::procedures::diagnosis::events::{Event, parse};
use etcdops::procedures::diagnosis::report::Report;
use etcdops::procedures::diagnosis::samples::{MemberSamples, Outcome, Probe, Samples, Scrape, Source};
use etcdops::ui::screen::Screen;
use etcdops::ui::{OutputOptions, Ui, diagnosis_view};

/// The metrics after so many seconds with 17 writes a second.
fn scrape(at: f64, fsync_ms: f64) -> Scrape {
    let writes = 100.0 + 17.0 * at;
    let series = [
        ("etcd_disk_wal_fsync_duration_seconds_sum", writes * fsync_ms / 1000.0),
        ("etcd_disk_wal_fsync_duration_seconds_count", writes),
        ("etcd_disk_backend_commit_duration_seconds_sum", writes * (fsync_ms + 2.0) / 1000.0),
        ("etcd_disk_backend_commit_duration_seconds_count", writes),
        ("etcd_network_client_grpc_received_bytes_total", at * 41_984.0),
        ("etcd_network_client_grpc_sent_bytes_total", at * 98_304.0),
    ];
    Scrape { at, metrics: Metrics::parse(&series.map(|(name, value)| format!("{name} {value}\n")).concat()) }
}

fn events(log: &[(&str, &str)]) -> Vec<Event> {
    let event = |(time, line): &(&str, &str)| {
        Some(Event { at: format!("2026-11-20T{time}Z").parse().unwrap(), kind: parse(line)? })
    };
    log.iter().filter_map(event).collect()
}

/// Three members, whose leader has this fsync time.
fn samples(leader_fsync_ms: f64) -> Samples {
    let member = |(number, fsync_ms): (u64, f64)| {
        let probes = vec![Probe { ms: 2.0, outcome: Outcome::Responded }; 40];
        let peers = vec![Traffic { rtt_ms: Some(0.6), ..Traffic::default() }];
        MemberSamples {
            name: format!("etcd-{number}"),
            id: Some(Id(number)),
            host: Some(format!("etcd-{number}")),
            before: Some(scrape(0.0, fsync_ms)),
            after: Some(scrape(10.0, fsync_ms)),
            pings: probes.clone(),
            statuses: probes.clone(),
            reads: probes,
            on_host: Some(HostSample { seconds: 10.0, cpu_wait: Some(0.01), peers, ..HostSample::default() }),
            events: Some(Vec::new()),
            ..MemberSamples::default()
        }
    };
    Samples {
        began: "2026-11-20T03:50:00Z".parse().unwrap(),
        seconds: 10.0,
        log_seconds: 3600,
        leader: Some(Id(1)),
        members: [(1, leader_fsync_ms), (2, 2.0), (3, 3.0)].map(member).into(),
        ..Samples::default()
    }
}

fn text(samples: &Samples) -> String {
    let (ui, _) = Ui::captured(OutputOptions::default(), Screen::plain(80));
    let text = diagnosis_view::render(&ui, &Report::of("prod", samples));
    assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
    text
}

#[test]
fn a_slow_disk() {
    let mut samples = samples(294.0);
    let leader = &mut samples.members[0];
    leader.on_host.as_mut().unwrap().writers.push(Writer { pid: 4121, name: "rsync".to_owned(), bytes: 1.887e9 });
    leader.events = Some(events(&[
        ("03:12:41", r#"{"msg":"slow fdatasync","took":"2.5s"}"#),
        ("03:12:41", r#"{"msg":"raft.node: 1 changed leader from 1 to 2 at term 3"}"#),
        ("03:41:02", r#"{"msg":"raft.node: 1 elected leader 1 at term 4"}"#),
    ]));
    samples.members[1].events =
        Some(events(&[("03:41:02", r#"{"msg":"2 [term 3] starts to transfer leadership to 1"}"#)]));
    insta::assert_snapshot!("slow_disk", text(&samples));
}

#[test]
fn nothing_is_found_without_hosts() {
    let mut samples = samples(2.0);
    for member in &mut samples.members {
        (member.on_host, member.events) = (None, None);
        member.gaps = [Source::Host, Source::Log].map(|source| (source, "no inventory".to_owned())).into();
    }
    insta::assert_snapshot!("nothing", text(&samples));
}

#[test]
fn the_archive_has_no_values_key_names_or_passwords() {
    register(None, &Secret::new("classified-password".to_owned()));
    let mut samples = samples(294.0);
    let request = r#"key:\"/vault/classified-name\" value:\"classified-value\""#;
    let lines = [
        format!(r#"request "put:<{request} >" with result "size:5" took too long (1s) to execute"#),
        format!(
            r#"request "{request} " with result "range_response_count:1 size:900000" took too long (1s) to execute"#
        ),
        format!(
            r#"{{"msg":"request stats","remote":"classified","response size":900000,"request content":"{request}"}}"#
        ),
        format!(r#"{{"level":"panic","msg":"failed to apply {request}"}}"#),
        "panic: cannot decode classified-value".to_owned(),
    ];
    samples.members[0].events = Some(events(&lines.each_ref().map(|line| ("03:50:01", line.as_str()))));
    samples.members[1].gaps.push((Source::Reads, "login with classified-password failed".to_owned()));
    let packed = archive::pack(&samples, &Report::of("prod", &samples), &text(&samples)).unwrap();
    let mut content = String::new();
    for entry in tar::Archive::new(flate2::read::GzDecoder::new(&packed[..])).entries().unwrap() {
        entry.unwrap().read_to_string(&mut content).unwrap();
    }
    assert_eq!((content.matches("\"/vault/\"").count(), content.matches("\"crashed\"").count()), (2, 2));
    assert_eq!(content.find("classified"), None, "{content}");
}
