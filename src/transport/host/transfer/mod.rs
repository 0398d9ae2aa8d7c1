//! Bulk transfers to, from and between hosts. They are compressed with a tool that the host already has, if that saves
//! time. Sizes and digests always refer to the original bytes.

mod download;
pub(super) mod relay;
pub(super) mod upload;

use std::time::{Duration, Instant};

use tokio::sync::OnceCell;

use super::HostCall;
use super::request::nonce;
use super::script::COMPRESSION;
use super::shell::Feed;
use crate::op::CallError;
use crate::op::host::script::Script;
use crate::transport::compression::Codec;

/// Up to this compressed size, zstd takes less time than ssh would need for the saved bytes, even on a fast link.
const MAX_PERCENT_ON_FAST_LINK: u64 = 50;
const MAX_PERCENT_ON_SLOW_LINK: u64 = 90;
/// The compressed size that is assumed for data that has not been sampled.
const TYPICAL_PERCENT: u64 = 25;

/// A link is slow if it needs longer than `SLOW_LINK_TIME` for this many bytes. gzip is faster than such a link.
const LINK_PROBE_BYTES: usize = 2 << 20;
const SLOW_LINK_TIME: Duration = Duration::from_millis(200);

/// What decides the codec for a host. Each part is probed when it is first needed.
#[derive(Default)]
pub(super) struct TransferProfile {
    pub(super) codecs: OnceCell<Vec<Codec>>,
    pub(super) is_slow_link: OnceCell<bool>,
}

/// Chooses the codec for data that passes through these hosts and compresses to `percent` of its size.
pub(super) async fn choose_codec(hosts: &[&HostCall<'_>], percent: u64) -> Result<Codec, CallError> {
    if percent > MAX_PERCENT_ON_SLOW_LINK {
        return Ok(Codec::Identity);
    }
    let mut common = vec![Codec::Zstd, Codec::Gzip];
    for host in hosts {
        let available = Box::pin(host.list_codecs()).await?;
        common.retain(|codec| available.contains(codec));
    }
    let Some(&best) = common.first() else { return Ok(Codec::Identity) };
    for host in hosts {
        if best == Codec::Zstd && percent <= MAX_PERCENT_ON_FAST_LINK || Box::pin(host.is_slow_link()).await? {
            return Ok(best);
        }
    }
    Ok(Codec::Identity)
}

/// Gives a script the functions of `compression.sh`.
pub(super) fn with_codec(mut script: Script, codec: Codec) -> Script {
    script.functions.push(COMPRESSION);
    script.with("codec", codec.name()).with("boundary", nonce())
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
            let names = self.run_query(&Script::new(&[COMPRESSION], "list_codecs")).await?.all_texts("codec");
            let is_listed = |codec: &Codec| names.iter().any(|name| name == codec.name());
            Ok([Codec::Zstd, Codec::Gzip].into_iter().filter(is_listed).collect())
        };
        self.state.transfer.codecs.get_or_try_init(|| probe).await
    }

    async fn is_slow_link(&self) -> Result<bool, CallError> {
        let probe = async {
            let discard = Script::new(&[], "cat >/dev/null");
            let started = Instant::now();
            self.run(self.scripts().step(&discard, Feed::Bytes(vec![0; LINK_PROBE_BYTES]))).await?;
            Ok(started.elapsed() > SLOW_LINK_TIME)
        };
        self.state.transfer.is_slow_link.get_or_try_init(|| probe).await.copied()
    }
}
