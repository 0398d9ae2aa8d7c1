//! Certificates, for people and as JSON.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::paint::Tone;
use super::table::{Cell, Column, Table};
use crate::base::clock::{format_days_until, rfc3339};
use crate::procedures::certs::listing::{FoundCertificate, Overview};

pub fn build_table(overview: &Overview, now: Timestamp, soon: Timestamp, with_names_column: bool) -> Table {
    let mut columns = vec![
        Column::Name("EXPIRES"),
        Column::Name("LEFT"),
        Column::Name("CERTIFICATE"),
        Column::Prose("USED AS"),
        Column::Prose("FILES"),
    ];
    if with_names_column {
        columns.push(Column::Prose("NAMES"));
    }

    let mut table = Table::new(columns);
    for found in &overview.found {
        let expiry = found.certificate.not_after;
        let is_not_valid_yet = found.certificate.not_before > now;
        let tone = if expiry <= soon || is_not_valid_yet { Tone::Warning } else { Tone::Plain };
        let left = if is_not_valid_yet { "not valid yet".to_owned() } else { format_days_until(expiry, now) };

        let mut cells = vec![
            Cell::new(expiry.strftime("%Y-%m-%d").to_string()),
            Cell::toned(left.as_str(), tone),
            build_subject_cell(overview, found),
            Cell::new(found.uses.join(", ")),
            Cell::new(describe_files(found)),
        ];
        if with_names_column {
            cells.push(Cell::new(found.certificate.names.join(", ")));
        }
        table.row(cells);
    }
    table
}

fn build_subject_cell(overview: &Overview, found: &FoundCertificate) -> Cell {
    let subject = found.certificate.subject.as_str();
    match overview.list_labels(found).as_slice() {
        [] => Cell::new(subject),
        labels => Cell::toned(format!("{subject} ({})", labels.join(", ")), Tone::Bad),
    }
}

fn describe_files(found: &FoundCertificate) -> String {
    let files = found.places.iter().map(|(path, hosts)| format!("{}: {path}", hosts.join(", ")));
    files.collect::<Vec<_>>().join("; ")
}

pub fn build_document(cluster: &str, overview: &Overview, now: Timestamp) -> Value {
    let certificates = overview.found.iter().map(|found| {
        let certificate = &found.certificate;
        json!({
            "subject": certificate.subject,
            "issuer": certificate.issuer,
            "names": certificate.names,
            "not_before": rfc3339(certificate.not_before),
            "not_after": rfc3339(certificate.not_after),
            "days_left": certificate.not_after.duration_since(now).as_hours().div_euclid(24),
            "authority": certificate.is_ca,
            "fingerprint": certificate.fingerprint,
            "uses": found.uses,
            "odd": overview.list_labels(found),
            "places": found.places.iter().map(|(path, hosts)| json!({ "path": path, "hosts": hosts })).collect::<Vec<_>>(),
        })
    });
    json!({
        "schema": "etcdops/certs/v1",
        "cluster": cluster,
        "certificates": certificates.collect::<Vec<_>>(),
        "troubles": overview.faults.iter().chain(overview.odd.iter().map(|odd| &odd.text)).collect::<Vec<_>>(),
    })
}
