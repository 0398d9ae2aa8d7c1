//! The actions that several procedures and users' runbooks share.

pub mod clients_stop;
pub mod config_freeze;
pub mod declarations;
pub mod etcd_configure;
pub mod etcd_swap;
pub mod file_discard;
pub mod file_move_aside;
pub mod file_put;
pub mod file_swap;
pub mod file_write;
pub mod host_run;
pub mod http_request;
pub mod local_run;
pub mod members_compare;
pub mod messages;
pub mod pause;
pub mod service_inspect;
pub mod service_override;
pub mod service_restart;
pub mod service_start;
pub mod service_stop;

use crate::step::ActionKind;

/// The actions of this directory, in the order of the reference.
pub(crate) const ACTIONS: &[ActionKind] = &[
    service_stop::KIND,
    service_start::KIND,
    service_restart::KIND,
    service_inspect::KIND,
    members_compare::KIND,
    service_override::KIND,
    config_freeze::CONFIG_FREEZE,
    config_freeze::CONFIG_THAW,
    file_put::KIND,
    file_discard::KIND,
    file_write::KIND,
    file_move_aside::KIND,
    file_swap::KIND,
    host_run::KIND,
    local_run::KIND,
    http_request::KIND,
    etcd_configure::KIND,
    etcd_swap::KIND,
    clients_stop::CLIENTS_STOP,
    clients_stop::CLIENTS_START,
    messages::WAIT,
    pause::KIND,
    messages::CONFIRM,
    messages::NOTE,
    declarations::WARN,
    declarations::DIFF,
    declarations::IMPACT,
    declarations::RESULT,
    declarations::NEXT_STEP,
];
