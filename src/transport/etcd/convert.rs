//! Converts etcd's messages to our types. What a version does not report becomes `None`.

use etcd_client::{GetResponse, HashKvResponse, MemberListResponse, ResponseHeader, StatusResponse};

use crate::base::printable::escape_line;
use crate::cluster::member::{Id, Member};
use crate::cluster::version::Version;
use crate::op::EtcdResponse;
use crate::op::etcd::EndpointStatus;
use crate::transport::dial::{SharedNotes, with_notes};

/// A count or size that etcd sends signed and that is never negative.
pub(super) fn unsigned(number: i64) -> u64 {
    u64::try_from(number).unwrap_or(0)
}

pub(super) fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

pub(super) fn header(header: Option<&ResponseHeader>) -> (u64, u64, u64) {
    header.map_or((0, 0, 0), |header| (header.cluster_id(), header.member_id(), unsigned(header.revision())))
}

pub(super) fn status(response: &StatusResponse, notes: &SharedNotes) -> EtcdResponse {
    let (cluster_id, member_id, revision) = header(response.header());
    let version: Option<Version> = response.version().parse().ok();
    let is_detailed = version.is_some_and(Version::has_detailed_status);
    EtcdResponse::Status(EndpointStatus {
        cluster_id,
        member_id,
        version,
        db_size: unsigned(response.db_size()),
        db_size_in_use: is_detailed.then(|| unsigned(response.raft_used_db_size())),
        db_quota: Some(unsigned(response.db_size_quota()))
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

fn member(member: &etcd_client::Member) -> Member {
    let urls = |urls: &[String]| urls.iter().map(|url| escape_line(url)).collect();
    Member {
        id: Id(member.id()),
        name: escape_line(member.name()),
        peer_urls: urls(member.peer_urls()),
        client_urls: urls(member.client_urls()),
        learner: member.is_learner(),
    }
}

pub(super) fn members(response: &MemberListResponse) -> EtcdResponse {
    EtcdResponse::Members {
        cluster_id: Id(header(response.header()).0),
        members: response.members().iter().map(member).collect(),
    }
}

pub(super) fn read(response: &GetResponse, auth_disabled: bool) -> EtcdResponse {
    let (cluster_id, _, revision) = header(response.header());
    EtcdResponse::Read { cluster_id: Id(cluster_id), revision, auth_disabled }
}

pub(super) fn count(response: &GetResponse) -> EtcdResponse {
    EtcdResponse::Counted { keys: unsigned(response.count()), revision: header(response.header()).2 }
}

pub(super) fn hash(response: &HashKvResponse) -> EtcdResponse {
    EtcdResponse::Hash {
        member: Some(header(response.header()).1).filter(|id| *id != 0).map(Id),
        hash: response.hash(),
        revision: header(response.header()).2,
        compacted: unsigned(response.compact_version()),
    }
}
