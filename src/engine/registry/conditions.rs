//! The list of all conditions.

use crate::procedures::backup::checks::backup;
use crate::procedures::certs::checks::{ca_key, certificates, served, tls_available};
use crate::procedures::health::checks::health;
use crate::procedures::keys::checks::{encryption_key, service_address, terminating};
use crate::procedures::maintenance::checks::{below_quota, defrag_room, room, way_back};
use crate::procedures::membership::checks::{
    bootstrap, dns, listens, members, members_listen, peers, spares, unused, version,
};
use crate::procedures::recovery::checks::{
    authentication, content, dead, fenced, newest, old_copies, quota, recovered_version, restorable, startable,
    strangers, v2_data,
};
use crate::procedures::repair::checks::repairable;
use crate::procedures::settings::checks::settings_valid;
use crate::procedures::upgrade::checks::{cluster_version, member_store};
use crate::step::checks::{
    clock, cluster, command, configurable, http, majority, member, next_start, quorum, reached, service,
};
use crate::step::checks::{disk, old_data};
use crate::step::condition::kind::ConditionKind;

/// The conditions, in the order of the reference.
pub static CONDITIONS: &[ConditionKind] = &[
    cluster::KIND,
    health::KIND,
    cluster_version::KIND,
    below_quota::KIND,
    member_store::KIND,
    member::KIND,
    members::KIND,
    peers::KIND,
    reached::KIND,
    listens::KIND,
    members_listen::KIND,
    fenced::KIND,
    quorum::KIND,
    service::KIND,
    served::KIND,
    backup::KIND,
    terminating::KIND,
    encryption_key::KIND,
    service_address::KIND,
    newest::KIND,
    dead::KIND,
    strangers::KIND,
    bootstrap::KIND,
    next_start::KIND,
    settings_valid::KIND,
    startable::KIND,
    old_copies::KIND,
    content::KIND,
    majority::KIND,
    configurable::KIND,
    disk::KIND,
    defrag_room::KIND,
    old_data::KIND,
    quota::KIND,
    room::KIND,
    restorable::KIND,
    recovered_version::KIND,
    way_back::KIND,
    dns::KIND,
    spares::KIND,
    repairable::KIND,
    unused::KIND,
    v2_data::KIND,
    authentication::KIND,
    clock::KIND,
    certificates::KIND,
    tls_available::KIND,
    ca_key::KIND,
    version::KIND,
    http::KIND,
    command::KIND,
];
