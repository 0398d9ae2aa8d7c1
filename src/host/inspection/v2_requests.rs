//! Requests of the v2 API that are in the WAL after the last Raft snapshot.

use crate::base::frame::Frame;
use crate::cluster::version::Version;
use crate::cluster::version::table::{V3_6, V3_7};
use crate::host::service::ServiceState;

#[derive(Debug, PartialEq, Eq)]
struct LoggedRequest {
    index: u64,
    method: String,
    path: String,
}

/// A request that keeps the installed version from starting.
pub(super) fn find_start_obstacle(service: &ServiceState, frame: &Frame) -> Option<String> {
    let version = service.software.version.filter(|version| !version.has_v2_api())?;
    find_request_rejected_by(version, service, frame)
}

/// A request with which the installed version starts, but the next stricter version would not.
pub(super) fn find_upgrade_obstacle(service: &ServiceState, frame: &Frame) -> Option<String> {
    let next = match service.software.version? {
        version if version.has_v2_api() => V3_6,
        version if version.replays_own_v2_requests() => V3_7,
        _ => return None,
    };
    find_request_rejected_by(next, service, frame)
}

fn find_request_rejected_by(version: Version, service: &ServiceState, frame: &Frame) -> Option<String> {
    let usual = format!("{}/member/wal", service.storage.data_dir.as_ref()?);
    let log = service.storage.wal_dir.as_ref().unwrap_or(&usual);
    let found = frame.all_bytes("v2_entries").iter().find_map(|bytes| {
        let (dir, rest) = split_first_line(bytes)?;
        let (snapshot, entries) = split_first_line(rest)?;
        (dir == log.as_bytes()).then_some((snapshot, entries))
    });
    let (snapshot, entries) = found?;
    // TERM-INDEX.snap, in hex.
    let name = std::str::from_utf8(snapshot).ok()?;
    let index = name.trim_end_matches(".snap").rsplit('-').next();
    let index = index.and_then(|index| u64::from_str_radix(index, 16).ok()).unwrap_or(0);
    let mut requests = entries.split(|byte| *byte == 0).filter_map(parse_request);
    let bad = requests.find(|one| one.index > index && (!version.replays_own_v2_requests() || !one.is_etcds_own()))?;
    Some(format!("{} {}", bad.method, bad.path).trim_end().to_owned())
}

impl LoggedRequest {
    /// It sets the name and URLs of a member, or the version of the cluster.
    fn is_etcds_own(&self) -> bool {
        let attributes = self.path.starts_with("/0/members/");
        self.method == "PUT" && (attributes || self.path.starts_with("/0/version"))
    }
}

fn split_first_line(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let end = bytes.iter().position(|byte| *byte == b'\n')?;
    Some((&bytes[..end], &bytes[end + 1..]))
}

/// Parses term, index and length of an entry, then ID, method and path of its request. The path may be cut off.
fn parse_request(mut bytes: &[u8]) -> Option<LoggedRequest> {
    take_varint_field(&mut bytes, 0x10)?;
    let index = take_varint_field(&mut bytes, 0x18)?;
    take_varint_field(&mut bytes, 0x22)?;
    take_varint_field(&mut bytes, 0x08)?;
    let length = usize::try_from(take_varint_field(&mut bytes, 0x12)?).ok()?;
    let (method, rest) = bytes.split_at_checked(length)?;
    bytes = rest;
    // An empty path has no length, either.
    let length = usize::try_from(take_varint_field(&mut bytes, 0x1a).unwrap_or(0)).ok()?;
    let path = &bytes[..length.min(bytes.len())];
    Some(LoggedRequest {
        index,
        method: String::from_utf8_lossy(method).into_owned(),
        path: String::from_utf8_lossy(path).into_owned(),
    })
}

/// The number that follows this protobuf key.
fn take_varint_field(bytes: &mut &[u8], key: u8) -> Option<u64> {
    let mut rest = bytes.strip_prefix(&[key])?;
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let (byte, after) = rest.split_first()?;
        rest = after;
        number |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            *bytes = rest;
            return Some(number);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::frame::encode_base64;
    use crate::host::service::{SoftwareState, StorageState};

    fn entry(index: u8, method: &str, path: &str) -> Vec<u8> {
        let mut bytes = vec![0x10, 2, 0x18, index, 0x22, 40, 0x08, 0x81, 0x01, 0x12];
        for text in [method, path] {
            bytes.push(u8::try_from(text.len()).unwrap());
            bytes.extend(text.bytes());
            bytes.push(0x1a);
        }
        bytes.pop();
        bytes.push(0);
        bytes
    }

    /// The result for a log with these requests and a raft snapshot at entry 16: for the next start, and for an upgrade.
    fn find_obstacles(version: Version, entries: &[Vec<u8>]) -> [Option<String>; 2] {
        let text = [b"/d/member/wal\n0000000000000002-0000000000000010.snap\n".to_vec(), entries.concat()].concat();
        let records = format!("v2_entries!{}\nend x 0\n", encode_base64(&text));
        let frame = Frame::parse(records.as_bytes(), "x").unwrap();
        let service = ServiceState {
            software: SoftwareState { version: Some(version), ..SoftwareState::default() },
            storage: StorageState { data_dir: Some("/d".to_owned()), ..StorageState::default() },
            ..ServiceState::default()
        };
        [find_start_obstacle(&service, &frame), find_upgrade_obstacle(&service, &frame)]
    }

    #[test]
    fn only_requests_after_the_last_snapshot_prevent_an_upgrade() {
        let (old, new) = (entry(9, "QGET", "/health"), entry(17, "QGET", "/health"));
        let own = entry(18, "PUT", "/0/members/8e9e05c52164694d/attributes");
        let (six, seven) = (Version::new(3, 6, 16), Version::new(3, 7, 3));
        let health = || Some("QGET /health".to_owned());
        let members = Some("PUT /0/members/8e9e05c52164694d/attributes".to_owned());
        assert_eq!(find_obstacles(six, &[old.clone(), own.clone()]), [None, members]);
        assert_eq!(find_obstacles(six, &[old.clone(), new.clone()]), [health(), health()]);
        let five = Version::new(3, 5, 35);
        assert_eq!(find_obstacles(five, &[old.clone(), new]), [None, health()]);
        assert_eq!(find_obstacles(five, &[old.clone(), own.clone()]), [None, None]);
        let [refused, _] = find_obstacles(seven, &[old, own]);
        assert!(refused.unwrap().starts_with("PUT /0/members/"));
    }
}
