//! Runs a host's etcd binary on a temporary data directory. It takes one exchange, so the host also cleans up if the
//! connection is lost.

use std::fs::File;
use std::io::{self, Write};
use std::time::Duration;

use serde_json::Value;
use tokio::sync::mpsc;

use super::shell::Feed;
use super::transfer::upload::ChunkedFile;
use super::transfer::with_codec;
use super::wire::{Flow, Portion};
use super::{HostCall, Hosts};
use crate::cluster::version::Version;
use crate::op::data_dir::replay_space;
use crate::op::host::script::{EntryPoint, Script};
use crate::op::{CallError, Fault, ProgressSink};
use crate::transport::compression::Codec;

pub struct TemporaryEtcd<'a> {
    /// A tar archive of the data directory.
    pub input: &'a File,
    /// Receives the database after etcd has exited.
    pub output: &'a File,
    /// The content of its configuration file.
    pub settings: &'a Value,
    /// The binary must have this minor version, if one is given.
    pub version: Option<Version>,
    pub timeout: Duration,
}

impl Hosts {
    /// Returns the end of etcd's log.
    pub async fn run_temporary_etcd(
        &self,
        host: &str,
        etcd: &TemporaryEtcd<'_>,
        watch: &dyn ProgressSink,
    ) -> Result<String, CallError> {
        let description = "run a temporary etcd".to_owned();
        let state = self.host_state(host, &description)?;
        let queued = 0.into();
        self.new_call(&state, description, etcd.timeout, &queued, watch).run_temporary_etcd(etcd).await
    }
}

impl HostCall<'_> {
    async fn run_temporary_etcd(&self, etcd: &TemporaryEtcd<'_>) -> Result<String, CallError> {
        let local_error =
            |error: io::Error| self.error(Fault::from_disk_error(&error), format!("on this machine: {error}"));
        let input = ChunkedFile::for_host(etcd.input.try_clone().map_err(local_error)?, self, local_error).await?;

        let script = Script::new(EntryPoint::ApplyWal)
            .with_optional("version", etcd.version.map(|version| format!("{}.{}", version.major, version.minor)))
            .with_optional("data", self.inspect().await?.storage.data_dir)
            .with("needed", replay_space(input.size))
            .with("seconds", etcd.timeout.as_secs())
            .with("settings", etcd.settings);
        let script = self.scripts().build_step(&with_codec(script, input.codec), Feed::Bytes(Vec::new()));

        let (to_host, from_file) = mpsc::channel(1);
        let (to_file, from_host) = mpsc::channel(16);
        // Dropping the flow ends both transfers.
        let exchange = async { self.exchange_with(script, &Flow::Both(from_file.into(), to_file)).await };
        let (response, sent, received) = tokio::join!(
            exchange,
            input.send(to_host, self.watch),
            receive_database(from_host, input.codec, etcd.output)
        );

        sent.map_err(local_error)?;
        let frame = response?;
        self.check_frame(&frame)?;
        received.map_err(local_error)?;
        Ok(frame.text("log").unwrap_or_default())
    }
}

async fn receive_database(mut portions: mpsc::Receiver<Portion>, codec: Codec, file: &File) -> io::Result<()> {
    let mut expected_size = 0;
    let mut decoder = codec.decompress_into(file)?;
    while let Some(portion) = portions.recv().await {
        decoder.write_all(&portion.bytes)?;
        expected_size = portion.uncompressed_size;
    }
    decoder.flush()?;
    drop(decoder);

    if file.metadata()?.len() == expected_size { Ok(()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}
