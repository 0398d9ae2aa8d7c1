//! Bulk transfers to, from and between hosts. They are compressed with a tool that the host already has, if that saves
//! time. Sizes and digests always refer to the original bytes.

mod download;
mod estimate;
pub(super) mod link;
pub(super) mod relay;
pub(super) mod upload;

use std::sync::Mutex as PlainMutex;
use std::time::Duration;

use tokio::sync::{Mutex, OnceCell};

use self::estimate::Transfer;
use self::link::{LinkSpeed, MAX_PROBES};
use super::HostCall;
use super::request::generate_nonce;
use crate::op::CallError;
use crate::op::host::script::{EntryPoint, Script};
use crate::transport::compression::Codec;
use crate::transport::lock;

/// The codecs that a host may have, the best first.
const CODECS: [Codec; 2] = [Codec::Zstd, Codec::Gzip];
/// The compressed size that is assumed for data that has not been sampled.
const TYPICAL_PERCENT: u64 = 25;
/// Measuring a link takes about this long, so it cannot pay off while less time is at stake.
const MAX_UNMEASURED_LOSS: Duration = Duration::from_secs(1);

/// What decides the codec for a host. Each part is probed when it is first needed.
#[derive(Default)]
pub(super) struct TransferProfile {
    pub(super) codecs: OnceCell<Vec<Codec>>,
    pub(super) link: Mutex<LinkSpeed>,
    /// The time that guessed codecs may have wasted. It is a sum, because a download consists of many small transfers.
    unmeasured_loss: PlainMutex<Duration>,
}

impl TransferProfile {
    /// Adds `loss` to the sum, unless that would exceed the limit.
    fn try_accept_loss(&self, loss: Duration) -> bool {
        let mut total = lock(&self.unmeasured_loss);
        if *total + loss > MAX_UNMEASURED_LOSS {
            return false;
        }
        *total += loss;
        true
    }
}

/// Chooses the codec for `size` bytes that pass through these hosts and compress to `percent` of their size.
async fn choose_codec(hosts: &[&HostCall<'_>], size: u64, percent: u64) -> Result<Codec, CallError> {
    let mut transfer = Transfer { size, percent, codecs: CODECS.to_vec() };
    if transfer.guess_codec(hosts.len()).codec == Codec::Identity {
        return Ok(Codec::Identity);
    }

    for host in hosts {
        let available = Box::pin(host.list_codecs()).await?;
        transfer.codecs.retain(|codec| available.contains(codec));
    }
    let guess = transfer.guess_codec(hosts.len());
    if hosts.iter().all(|host| host.state.transfer.try_accept_loss(guess.max_loss)) {
        return Ok(guess.codec);
    }

    // Another probe can only raise a rate, so only a decision to compress needs confirmation.
    let mut codec = guess.codec;
    for probe_count in 1..=MAX_PROBES {
        let mut link_rates = Vec::new();
        for host in hosts {
            link_rates.push(Box::pin(host.measure_link(probe_count, 1)).await?);
        }
        codec = transfer.find_fastest_codec(&link_rates);
        if codec == Codec::Identity {
            break;
        }
    }
    Ok(codec)
}

/// Sets the variables of `compression.sh`.
pub(super) fn with_codec(script: Script, codec: Codec) -> Script {
    script.with("codec", codec.name()).with("boundary", generate_nonce())
}

impl HostCall<'_> {
    /// The codec for data that is too small to justify a probe of the link.
    pub(super) async fn best_codec(&self) -> Result<Codec, CallError> {
        Ok(Box::pin(self.list_codecs()).await?.first().copied().unwrap_or(Codec::Identity))
    }

    async fn list_codecs(&self) -> Result<&Vec<Codec>, CallError> {
        let probe = async {
            if self.state.ssh.is_none() {
                return Ok(Vec::new());
            }
            let names = self.run_query(&Script::new(EntryPoint::ListCodecs)).await?.all_texts("codec");
            let is_listed = |codec: &Codec| names.iter().any(|name| name == codec.name());
            Ok(CODECS.into_iter().filter(is_listed).collect())
        };
        self.state.transfer.codecs.get_or_try_init(|| probe).await
    }
}
