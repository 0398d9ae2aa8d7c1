//! Converts etcd's messages to our types. What a version does not report becomes `None`.

use etcd_client::{GetResponse, HashKvResponse, MemberListResponse, ResponseHeader, StatusResponse};

use crate::base::printable::escape_line;
use crate::cluster::member::{Id, Member};
use crate::cluster::version::Version;
use crate::op::EtcdResponse;
use crate::op::etcd::EndpointStatus;
use crate::transport::dial::{SharedNotes, with_notes};

/// etcd sends counts and sizes as signed numbers, although they are never negative.
pub(super) fn to_unsigned(number: i64) -> u64 {
    u64::try_from(number).unwrap_or(0)
}

pub(super) fn to_signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

#[derive(Default)]
pub(super) struct Header {
    pub(super) cluster_id: u64,
    pub(super) member_id: u64,
    pub(super) revision: u64,
}

/// All fields of a missing header are zero.
pub(super) fn parse_header(header: Option<&ResponseHeader>) -> Header {
    let Some(header) = header else { return Header::default() };
    Header { cluster_id: header.cluster_id(), member_id: header.member_id(), revision: to_unsigned(header.revision()) }
}

pub(super) fn parse_status(response: &StatusResponse, notes: &SharedNotes) -> EtcdResponse {
    let Header { cluster_id, member_id, revision } = parse_header(response.header());
    let version: Option<Version> = response.version().parse().ok();
    let is_detailed = version.is_some_and(Version::has_detailed_status);
    EtcdResponse::Status(EndpointStatus {
        cluster_id,
        member_id,
        version,
        db_size: to_unsigned(response.db_size()),
        db_size_in_use: is_detailed.then(|| to_unsigned(response.raft_used_db_size())),
        db_quota: Some(to_unsigned(response.db_size_quota()))
            .filter(|quota| version.is_some_and(Version::reports_quota) && *quota > 0),
        leader: Some(response.leader()).filter(|leader| *leader != 0).map(Id),
        raft_term: response.raft_term(),
        raft_index: response.raft_index(),
        raft_applied_index: is_detailed.then(|| response.raft_applied_index()),
        learner: response.is_learner(),
        errors: is_detailed.then(|| response.errors().to_vec()),
        downgrade_to: response
            .downgrade_info()
            .filter(|downgrade| downgrade.enabled())
            .and_then(|downgrade| downgrade.target_version().parse().ok()),
        revision,
        certificate_not_after: with_notes(notes, |notes| notes.certificate_not_after),
        trusted_ca: with_notes(notes, |notes| notes.trusted_ca.clone()),
    })
}

fn parse_member(member: &etcd_client::Member) -> Member {
    let escape_urls = |urls: &[String]| urls.iter().map(|url| escape_line(url)).collect();
    Member {
        id: Id(member.id()),
        name: escape_line(member.name()),
        peer_urls: escape_urls(member.peer_urls()),
        client_urls: escape_urls(member.client_urls()),
        learner: member.is_learner(),
    }
}

pub(super) fn parse_member_list(response: &MemberListResponse) -> EtcdResponse {
    EtcdResponse::Members {
        cluster_id: Id(parse_header(response.header()).cluster_id),
        members: response.members().iter().map(parse_member).collect(),
    }
}

pub(super) fn parse_read(response: &GetResponse, auth_disabled: bool) -> EtcdResponse {
    let Header { cluster_id, revision, .. } = parse_header(response.header());
    EtcdResponse::Read { cluster_id: Id(cluster_id), revision, auth_disabled }
}

pub(super) fn parse_count(response: &GetResponse) -> EtcdResponse {
    EtcdResponse::Counted { keys: to_unsigned(response.count()), revision: parse_header(response.header()).revision }
}

pub(super) fn parse_hash(response: &HashKvResponse) -> EtcdResponse {
    let header = parse_header(response.header());
    EtcdResponse::Hash {
        member: Some(header.member_id).filter(|id| *id != 0).map(Id),
        hash: response.hash(),
        revision: header.revision,
        compacted: to_unsigned(response.compact_version()),
    }
}
