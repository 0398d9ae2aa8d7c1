//! The actions that several procedures and users' runbooks share.

pub mod clients_stop;
pub mod config_freeze;
pub mod declarations;
pub mod etcd_configure;
pub mod etcd_swap;
pub mod file_carry;
pub mod file_discard;
pub mod file_move;
pub mod file_move_aside;
pub mod file_own;
pub mod file_put;
pub mod file_swap;
pub mod file_write;
pub mod host_run;
pub mod http_request;
pub mod members_compare;
pub mod messages;
pub mod pause;
pub mod service_inspect;
pub mod service_override;
pub mod service_restart;
pub mod service_start;
pub mod service_stop;
