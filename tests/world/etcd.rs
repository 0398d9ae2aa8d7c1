//! Simulates the gRPC API of one etcd endpoint.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use super::data::{Change, Snapshot};
use super::machine::refused;
use super::state::State;
use etcdops::base::hash::sha256_hex;
use etcdops::cluster::member::Id;
use etcdops::cluster::version::Version;
use etcdops::host::settings::quota;
use etcdops::op::etcd::{EndpointStatus, TEST_WRITE_BYTES};
use etcdops::op::{CallError, EtcdOp, EtcdResponse, Fault};

/// The size of an empty database, in bytes.
pub(super) const DB_SIZE: u64 = 20_480;

const CLIENT_WRITE_BYTES: usize = 2048;

fn waits_for_a_leader(op: &EtcdOp) -> bool {
    matches!(
        op,
        EtcdOp::MemberRemove { .. }
            | EtcdOp::MemberUpdate { .. }
            | EtcdOp::AlarmList
            | EtcdOp::TestWrite
            | EtcdOp::AlarmDisarm { .. }
            | EtcdOp::Compact { .. }
    )
}

impl State {
    pub(super) fn rpc(&mut self, endpoint: &str, op: &EtcdOp) -> Result<EtcdResponse, CallError> {
        let what = op.description();
        let host = self.serving_host(endpoint, what)?;
        let fail = |message: &str| Err(refused(Fault::Refused, what, endpoint, message));
        let Some(process) = &self.hosts[host].process else {
            return fail("no process");
        };

        let learner =
            self.data_dirs[process.data].applied.members.get(&process.member).is_some_and(|member| member.learner);
        if learner && !matches!(op, EtcdOp::Status | EtcdOp::Snapshot { .. }) {
            return fail("etcdserver: rpc not supported for learner");
        }

        // A login is a Raft proposal. etcd 3.4 reports its status and its members without one.
        let is_public = process.version < Version::new(3, 5, 0) && matches!(op, EtcdOp::Status | EtcdOp::MemberList);
        let needs_login = self.latent.has_auth && !is_public;
        if (waits_for_a_leader(op) || needs_login) && process.leader.is_none() {
            let text = "context deadline exceeded";
            return Err(CallError::new(Fault::Timeout, what, endpoint, text));
        }

        let response = match op {
            EtcdOp::Status => return Ok(EtcdResponse::Status(self.status(host))),
            EtcdOp::MemberList => {
                let applied = &self.data_dirs[process.data].applied;
                return Ok(EtcdResponse::Members {
                    cluster_id: Id(process.cluster),
                    members: match &self.hosts[host].stale_member_list {
                        Some((until, members)) if self.now < *until => members.as_slice().into(),
                        _ => Arc::clone(applied.members.list()),
                    },
                });
            }
            EtcdOp::TestWrite if !self.accepts_request(host, TEST_WRITE_BYTES) => {
                return fail("etcdserver: request is too large");
            }
            EtcdOp::TestWrite if self.latent.drops_large_packets.contains(&host) => {
                Err("etcdserver: request timed out".to_owned())
            }
            EtcdOp::TestWrite => return Ok(EtcdResponse::Done),
            EtcdOp::HashKv { .. } if self.latent.denies_hashes => return fail("etcdserver: permission denied"),
            EtcdOp::HashKv { revision } if self.is_hash_compacted(*revision, process.version) => {
                return fail("etcdserver: mvcc: required revision has been compacted");
            }
            EtcdOp::HashKv { revision } => return Ok(self.hash_kv(host, *revision)),
            EtcdOp::CountKeys { revision } => return Ok(self.count_keys(host, *revision)),
            EtcdOp::MeasureKeys => return Ok(EtcdResponse::Measured(DB_SIZE * 4 / 5)),
            EtcdOp::CountLeasedKeys => Ok(EtcdResponse::Leased(etcdops::op::etcd::LeasedCount::default())),
            EtcdOp::VerifyWrite => {
                if process.leader.is_none() {
                    Err("etcdserver: request timed out".to_owned())
                } else if self.alarms.iter().any(|(_, alarm)| alarm == "NOSPACE") {
                    Err("etcdserver: mvcc: database space exceeded".to_owned())
                } else {
                    Ok(EtcdResponse::Done)
                }
            }
            EtcdOp::Snapshot { .. } => return Ok(self.snapshot(host)),
            EtcdOp::LinearizableRead if process.leader.is_some() => {
                return Ok(EtcdResponse::Read {
                    auth_disabled: self.latent.auth_disabled,
                    cluster_id: Id(process.cluster),
                    revision: self.data_dirs[process.data].applied.revision(),
                });
            }
            EtcdOp::LinearizableRead => Err("etcdserver: request timed out".to_owned()),
            _ => self.apply_request(host, op),
        };

        self.settle();
        match response {
            Ok(response) => Ok(response),
            Err(message) if message.contains("timed out") => {
                Err(CallError::new(Fault::Timeout, what, endpoint, message))
            }
            Err(message) if message.contains("member not found") => {
                Err(refused(Fault::Missing, what, endpoint, &message))
            }
            Err(message) => fail(&message),
        }
    }

    fn accepts_request(&self, host: usize, bytes: usize) -> bool {
        let limit = self.hosts[host].process.as_ref().and_then(|process| process.setting("max-request-bytes"));
        limit.and_then(|limit| limit.parse::<usize>().ok()).is_none_or(|limit| bytes <= limit)
    }

    fn apply_request(&mut self, host: usize, op: &EtcdOp) -> Result<EtcdResponse, String> {
        match op {
            EtcdOp::MemberAdd { peer_urls, learner } => self.member_add(host, peer_urls, *learner),
            EtcdOp::MemberRemove { id } => self.member_remove(host, id.0),
            EtcdOp::MemberUpdate { id, peer_urls } => self.member_update(host, id.0, peer_urls),
            EtcdOp::MemberPromote { id } => self.member_promote(host, id.0),
            EtcdOp::MoveLeader { to } => self.move_leader(host, to.0),
            EtcdOp::AlarmList => {
                Ok(EtcdResponse::Alarms(self.alarms.iter().map(|(id, kind)| (Id(*id), kind.clone())).collect()))
            }
            EtcdOp::AlarmDisarm { member, alarm } => {
                self.alarms.retain(|(id, raised)| raised != alarm || member.is_some_and(|member| member.0 != *id));
                Ok(EtcdResponse::Done)
            }
            EtcdOp::Defragment { .. } => {
                self.hosts[host].defragment(DB_SIZE + self.history_bytes)?;
                let data = self.hosts[host].process.as_ref().map(|process| process.data);
                let freed = data.and_then(|data| self.free_pages.remove(&data)).unwrap_or_default();
                let after = DB_SIZE + self.history_bytes;
                Ok(EtcdResponse::Defragmented { before: after + freed, after })
            }
            EtcdOp::Compact { revision } => {
                self.compact_to(*revision);
                Ok(EtcdResponse::Done)
            }
            EtcdOp::LogEntries { count } => {
                let done = (0..*count).all(|_| self.propose(host, Change::Noop));
                let timeout_error = || "etcdserver: request timed out".to_owned();
                done.then_some(EtcdResponse::Done).ok_or_else(timeout_error)
            }
            EtcdOp::Downgrade { to } => self.begin_downgrade(host, to).map(|()| EtcdResponse::Done),
            EtcdOp::CancelDowngrade => {
                let previous = self.downgrade.take();
                previous.map(|_| EtcdResponse::Done).ok_or_else(|| "etcdserver: no inflight downgrade job".to_owned())
            }
            // Queries were handled earlier.
            _ => Ok(EtcdResponse::Done),
        }
    }

    /// The host behind a client URL, if its etcd responds there.
    pub(super) fn serving_host(&self, endpoint: &str, what: &str) -> Result<usize, CallError> {
        let Some(host) = self.host_of(endpoint) else {
            return Err(refused(
                Fault::Dns,
                what,
                endpoint,
                "failed to lookup address information: Name or service not known",
            ));
        };
        if !self.hosts[host].up {
            return Err(refused(Fault::Connect, what, endpoint, "No route to host (os error 113)"));
        }
        if !self.bastion_reaches(host) || self.latent.closed_client_ports.contains(&host) {
            return Err(CallError::new(Fault::Timeout, what, endpoint, "no answer within the bound"));
        }

        let Some(process) = &self.hosts[host].process else {
            return Err(refused(Fault::Connect, what, endpoint, "Connection refused (os error 111)"));
        };
        if !process.serves_clients(endpoint.trim_end_matches('/')) {
            return Err(refused(Fault::Connect, what, endpoint, "Connection refused (os error 111)"));
        }
        if !process.joined {
            // Until it has had a leader, etcd accepts connections but does not respond.
            let text = "the connection is accepted, then nothing comes within the bound";
            return Err(CallError::new(Fault::NoResponse, what, endpoint, text));
        }
        Ok(host)
    }

    /// `http://etcd-1:2379` names the host `etcd-1`.
    pub(super) fn host_of(&self, url: &str) -> Option<usize> {
        let rest = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
        let rest = rest.unwrap_or(url);
        let authority = rest.split('/').next().unwrap_or(rest);
        let name = authority.rsplit_once(':').map_or(authority, |(name, _)| name);
        self.find(name)
    }

    pub(super) fn status(&self, host: usize) -> EndpointStatus {
        let Some(process) = &self.hosts[host].process else {
            return EndpointStatus::default();
        };
        let data = &self.data_dirs[process.data];
        let version = process.version;
        let is_at_least_3_4 = version >= Version::new(3, 4, 0);

        let applied = match process.sync {
            Some((from, since, until)) if until > since => {
                let leader = self.leader_of(host).and_then(|leader| self.hosts[leader].process.as_ref());
                let leader_commit = leader.map_or(data.commit, |leader| self.data_dirs[leader.data].commit);
                let done = (self.now.min(until) - since) * leader_commit.saturating_sub(from) as u64 / (until - since);
                from as u64 + done
            }
            _ => data.commit as u64,
        };

        let mut errors: Vec<String> =
            self.alarms.iter().map(|(id, alarm)| format!("memberID:{id} alarm:{alarm} ")).collect();
        if process.leader.is_none() {
            errors.push("etcdserver: no leader".to_owned());
        }

        EndpointStatus {
            cluster_id: process.cluster,
            member_id: process.member,
            version: Some(version),
            db_size: self.database_size(process.data),
            db_size_in_use: is_at_least_3_4.then_some(DB_SIZE * 4 / 5 + self.history_bytes),
            db_quota: (version >= Version::new(3, 6, 0))
                .then(|| quota::parse_effective_quota(process.setting(quota::SETTING))),
            leader: process.leader.map(Id),
            raft_term: data.term,
            raft_index: data.commit as u64,
            raft_applied_index: is_at_least_3_4.then_some(applied),
            learner: data.applied.members.get(&process.member).is_some_and(|member| member.learner),
            errors: is_at_least_3_4.then_some(errors),
            downgrade_to: self.downgrade,
            revision: data.applied.revision(),
            certificate_not_after: None,
            trusted_ca: self.latent.expired_ca.clone(),
        }
    }

    /// Old revisions become free pages.
    pub(super) fn compact_to(&mut self, revision: u64) {
        if revision <= self.compacted {
            return;
        }
        self.compacted = revision;
        let freed = std::mem::take(&mut self.history_bytes);
        for data in 0..self.data_dirs.len() {
            *self.free_pages.entry(data).or_default() += freed;
        }
    }

    /// The member's writes up to a revision, and its current revision. Revision 0 selects all writes.
    fn writes_at(&self, host: usize, revision: u64) -> (&[u64], u64) {
        let Some(process) = &self.hosts[host].process else {
            return (&[], 1);
        };
        let applied = &self.data_dirs[process.data].applied;
        let count = if revision == 0 {
            applied.writes.len()
        } else if applied.spans.iter().any(|span| span.burst.is_some()) {
            (0..applied.writes.len()).take_while(|at| applied.key_history().revision_of(*at) <= revision).count()
        } else {
            let wanted = revision.saturating_sub(1 + applied.bumped);
            usize::try_from(wanted).unwrap_or(0).min(applied.writes.len())
        };
        (&applied.writes[..count], applied.revision())
    }

    /// Versions that support `--bump-revision` also report the hash at the compacted revision itself.
    fn is_hash_compacted(&self, at: u64, version: Version) -> bool {
        let until = self.compacted + u64::from(!version.restore_can_bump());
        (1..until).contains(&at)
    }

    fn hash_kv(&self, host: usize, at: u64) -> EtcdResponse {
        let (writes, revision) = self.writes_at(host, at);
        let mut hasher = DefaultHasher::new();
        writes.hash(&mut hasher);
        if let Some(damage) = self.damage(host).filter(|damage| *damage != 0) {
            damage.hash(&mut hasher);
        }
        EtcdResponse::Hash {
            member: None,
            hash: u32::try_from(hasher.finish() & 0xffff_ffff).unwrap_or(0),
            revision,
            compacted: 0,
        }
    }

    fn count_keys(&self, host: usize, at: u64) -> EtcdResponse {
        let (writes, now) = self.writes_at(host, at);
        EtcdResponse::Counted { keys: writes.len() as u64, revision: now }
    }

    fn snapshot(&mut self, host: usize) -> EtcdResponse {
        let Some(sha256) = self.save_snapshot(host) else {
            return EtcdResponse::Done;
        };
        EtcdResponse::Snapshot {
            bytes: DB_SIZE + 32,
            revision: self.snapshots[&sha256].revision(),
            blake3: sha256.clone(),
            sha256,
        }
    }

    /// Saves the current content of the host's member as a snapshot, and returns its digest.
    pub(super) fn save_snapshot(&mut self, host: usize) -> Option<String> {
        let process = self.hosts[host].process.as_ref()?;
        let applied = &self.data_dirs[process.data].applied;
        let sha256 = sha256_hex(format!("{:x}:{}", process.cluster, applied.describe_keys()).as_bytes());
        let content = Snapshot {
            writes: applied.writes.clone(),
            bumped: applied.bumped,
            spans: applied.spans.clone(),
            version: process.version,
            alarms: self.alarms.clone(),
        };
        self.snapshots.insert(sha256.clone(), content);
        Some(sha256)
    }

    fn move_leader(&mut self, host: usize, to: u64) -> Result<EtcdResponse, String> {
        let Some(process) = &self.hosts[host].process else {
            return Err("no process".to_owned());
        };
        if !process.leads {
            return Err("etcdserver: not leader".to_owned());
        }
        if process.member == to {
            return Ok(EtcdResponse::Done);
        }

        let (connected, _) = self.connected_voters(host);
        let successor = connected
            .into_iter()
            .find(|other| self.hosts[*other].process.as_ref().is_some_and(|peer| peer.member == to));
        match successor {
            Some(successor) => {
                self.transfer_leadership(host, Some(successor));
                Ok(EtcdResponse::Done)
            }
            None if self.data_dirs[process.data].applied.members.get(&to).is_some_and(|member| !member.learner) => {
                Err("etcdserver: request timed out, leader transfer took too long".to_owned())
            }
            None => Err("etcdserver: bad leader transferee".to_owned()),
        }
    }

    /// Writes one key as a client. Returns whether the write was acknowledged.
    pub(super) fn write(&mut self) -> bool {
        let leader = (0..self.hosts.len()).find(|host| {
            let process = self.hosts[*host].process.as_ref();
            process.is_some_and(|process| process.leads && process.joined)
        });
        let Some(leader) = leader else { return false };
        if self.alarms.iter().any(|(_, alarm)| alarm == "NOSPACE") || !self.accepts_request(leader, CLIENT_WRITE_BYTES)
        {
            return false;
        }

        let cluster_id = self.hosts[leader].process.as_ref().map_or(0, |process| process.cluster);
        self.next_write += 1;
        let number = self.next_write;
        let done = self.propose(leader, Change::Write(number));
        if done {
            self.acknowledged.push((number, cluster_id));
        }
        done
    }
}
