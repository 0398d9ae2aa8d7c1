//! The methods of `recover`, and the choice between them.

mod backup_choice;
mod busy_cluster;
mod confirmed_loss;
mod displaced_data;
mod faulty_hosts;
mod from_backup;
pub mod full;
mod guided;
mod lost_authentication;
mod lost_password;
mod member_identity;
mod read_limits;
mod rebuild;
mod survivor;
mod temporary_etcd;
mod unmounted_volume;
mod wal_replay;
mod watchers;
