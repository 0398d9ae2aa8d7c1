//! Requests to the v3 store in the log (`etcdserverpb`), with the fields that can change keys.

/// A request to a member. At most one field is set.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct RaftRequest {
    #[prost(bytes = "vec", optional, tag = "2")]
    pub(super) v2_request: Option<Vec<u8>>,
    #[prost(message, optional, tag = "4")]
    pub(super) put: Option<Put>,
    #[prost(message, optional, tag = "5")]
    pub(super) delete: Option<Delete>,
    #[prost(message, optional, tag = "6")]
    pub(super) txn: Option<Txn>,
    #[prost(message, optional, tag = "8")]
    pub(super) grant: Option<Grant>,
    #[prost(message, optional, tag = "9")]
    pub(super) revoke: Option<Revoke>,
    #[prost(message, optional, tag = "10")]
    pub(super) alarm: Option<AlarmRequest>,
    #[prost(message, optional, tag = "100")]
    pub(super) header: Option<RequestHeader>,
    #[prost(bytes = "vec", optional, tag = "1000")]
    pub(super) enable_auth: Option<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = "1011")]
    pub(super) disable_auth: Option<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = "1012")]
    pub(super) login: Option<Vec<u8>>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct RequestHeader {
    /// Its first 16 bits are the last 16 bits of the member that received the request.
    #[prost(uint64, tag = "1")]
    pub(super) id: u64,
    /// Empty if no user was logged in.
    #[prost(bytes = "vec", tag = "2")]
    pub(super) user: Vec<u8>,
    #[prost(uint64, tag = "3")]
    pub(super) auth_revision: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Put {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) value: Vec<u8>,
    #[prost(int64, tag = "3")]
    pub(super) lease: i64,
    #[prost(bool, tag = "5")]
    pub(super) keep_value: bool,
    #[prost(bool, tag = "6")]
    pub(super) keep_lease: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Delete {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) end: Vec<u8>,
}

impl Delete {
    /// Whether the request deletes the key. An end of one zero byte means that the range has no end.
    pub(super) fn covers(&self, key: &[u8]) -> bool {
        match self.end.as_slice() {
            [] => key == self.key,
            [0] => key >= self.key.as_slice(),
            end => key >= self.key.as_slice() && key < end,
        }
    }
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Txn {
    #[prost(message, repeated, tag = "1")]
    pub(super) compare: Vec<Compare>,
    #[prost(message, repeated, tag = "2")]
    pub(super) success: Vec<TxnStep>,
    #[prost(message, repeated, tag = "3")]
    pub(super) failure: Vec<TxnStep>,
}

impl Txn {
    /// The steps of both branches.
    pub(super) fn all_steps(&self) -> impl Iterator<Item = &TxnStep> {
        self.success.iter().chain(&self.failure)
    }
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Range {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) end: Vec<u8>,
    /// 0: the current one.
    #[prost(int64, tag = "4")]
    pub(super) revision: i64,
}

/// One request of a transaction.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct TxnStep {
    #[prost(message, optional, tag = "1")]
    pub(super) range: Option<Range>,
    #[prost(message, optional, tag = "2")]
    pub(super) put: Option<Put>,
    #[prost(message, optional, tag = "3")]
    pub(super) delete: Option<Delete>,
    #[prost(message, optional, tag = "4")]
    pub(super) txn: Option<Txn>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Compare {
    /// One of the constants in [`result`].
    #[prost(int32, tag = "1")]
    pub(super) result: i32,
    /// One of the constants in [`target`].
    #[prost(int32, tag = "2")]
    pub(super) target: i32,
    #[prost(bytes = "vec", tag = "3")]
    pub(super) key: Vec<u8>,
    #[prost(int64, tag = "4")]
    pub(super) version: i64,
    #[prost(int64, tag = "5")]
    pub(super) created: i64,
    #[prost(int64, tag = "6")]
    pub(super) modified: i64,
    #[prost(bytes = "vec", tag = "7")]
    pub(super) value: Vec<u8>,
    #[prost(int64, tag = "8")]
    pub(super) lease: i64,
    #[prost(bytes = "vec", tag = "64")]
    pub(super) end: Vec<u8>,
}

/// The operators of a comparison: etcd's `CompareResult`.
pub(super) mod result {
    pub(in super::super) const EQUAL: i32 = 0;
    pub(in super::super) const GREATER: i32 = 1;
    pub(in super::super) const LESS: i32 = 2;
    pub(in super::super) const NOT_EQUAL: i32 = 3;
}

/// The field of a key that is compared: etcd's `CompareTarget`.
pub(super) mod target {
    pub(in super::super) const VERSION: i32 = 0;
    /// The revision of the key's creation.
    pub(in super::super) const CREATED: i32 = 1;
    /// The revision of its last change.
    pub(in super::super) const MODIFIED: i32 = 2;
    pub(in super::super) const VALUE: i32 = 3;
    pub(in super::super) const LEASE: i32 = 4;
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(super) struct Grant {
    #[prost(int64, tag = "1")]
    pub(super) seconds: i64,
    #[prost(int64, tag = "2")]
    pub(super) id: i64,
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(super) struct Revoke {
    #[prost(int64, tag = "1")]
    pub(super) id: i64,
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(super) struct AlarmRequest {
    /// 1: raised, 2: disarmed.
    #[prost(uint64, tag = "1")]
    pub(super) action: u64,
    #[prost(uint64, tag = "2")]
    pub(super) member: u64,
    /// 1: no space, 2: corrupt.
    #[prost(uint64, tag = "3")]
    pub(super) kind: u64,
}

/// A lease in the bucket `lease` (`leasepb`).
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(super) struct Lease {
    #[prost(int64, tag = "1")]
    pub(super) id: i64,
    #[prost(int64, tag = "2")]
    pub(super) seconds: i64,
    #[prost(int64, tag = "3")]
    pub(super) remaining: i64,
}
