//! Extracts a stream from a reply. It starts after the line `stream:SIZE BOUNDARY` and ends before the next BOUNDARY.
//! SIZE is its length before compression.

use memchr::memmem;
use tokio::sync::mpsc;

use super::{ExchangeError, Portion};

const PREFIX: &[u8] = b"stream:";
const MAX_HEADER_BYTES: usize = 100;

pub(super) enum Outflow {
    BeforeHeader,
    Open {
        size: u64,
        boundary: String,
    },
    /// The stream has ended, or the reply has none.
    Closed,
}

impl Outflow {
    /// Takes the bytes of the stream out of the reply, which begins at `start`, and passes them on.
    pub(super) async fn extract(
        &mut self,
        output: &mut Vec<u8>,
        start: usize,
        sender: &mpsc::Sender<Portion>,
    ) -> Result<(), ExchangeError> {
        if matches!(self, Self::BeforeHeader) {
            // A script may write empty lines to find out whether the connection is still open.
            let empty_lines = output[start..].iter().take_while(|byte| **byte == b'\n').count();
            output.drain(start..start + empty_lines);
        }

        if matches!(self, Self::BeforeHeader)
            && let Some(end) = output[start..].iter().take(MAX_HEADER_BYTES).position(|byte| *byte == b'\n')
        {
            *self = Self::Closed;
            if let Some(header) = output[start..start + end].strip_prefix(PREFIX) {
                *self = Self::parse_header(header)
                    .ok_or_else(|| ExchangeError::Malformed("invalid stream header".to_owned()))?;
                output.drain(start..=start + end);
            }
        }

        let Self::Open { size, boundary } = self else { return Ok(()) };
        let size = *size;
        let end = memmem::find(&output[start..], boundary.as_bytes());
        // The last bytes may be the beginning of the boundary.
        let length = end.unwrap_or((output.len() - start).saturating_sub(boundary.len()));
        let bytes: Vec<u8> = output.drain(start..start + length).collect();
        if end.is_some() {
            output.drain(start..start + boundary.len());
            *self = Self::Closed;
        }

        // A receiver that stops reading has given the reason.
        sender.send(Portion { bytes, uncompressed_size: size }).await.map_err(|_| ExchangeError::Disconnected)
    }

    fn parse_header(header: &[u8]) -> Option<Self> {
        let (size, boundary) = std::str::from_utf8(header).ok()?.split_once(' ')?;
        Some(Self::Open { size: size.parse().ok()?, boundary: boundary.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_boundary_is_found_wherever_a_read_ends() {
        let reply = b"stream:9 END\nEN\ndataENEND\nrest\n";
        for step in 1..reply.len() {
            let (sender, mut receiver) = mpsc::channel(reply.len());
            let (mut stream, mut output) = (Outflow::BeforeHeader, Vec::new());
            for read in reply.chunks(step) {
                output.extend(read);
                stream.extract(&mut output, 0, &sender).await.unwrap();
            }
            let data: Vec<u8> =
                std::iter::from_fn(|| receiver.try_recv().ok()).flat_map(|portion| portion.bytes).collect();
            assert_eq!((&data[..], &output[..]), (&b"EN\ndataEN"[..], &b"\nrest\n"[..]), "{step}");
        }
    }
}
