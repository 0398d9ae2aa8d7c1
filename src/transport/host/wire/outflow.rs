//! The flow of bytes in a reply. The line before it has their number.

use tokio::sync::mpsc;

use super::{ExchangeError, Portion};

#[derive(Default)]
pub(super) struct Outflow {
    begun: bool,
    total: u64,
    pub(super) left: u64,
}

/// The beginning of the line before the flow.
const STREAM: &[u8] = b"stream:";
/// The longest such line, in bytes.
const LONGEST_LINE: usize = 100;

impl Outflow {
    /// Takes the bytes of the flow out of the reply, which begins at `start`, and passes them on.
    pub(super) async fn draw_off(
        &mut self,
        output: &mut Vec<u8>,
        start: usize,
        to: &mpsc::Sender<Portion>,
    ) -> Result<(), ExchangeError> {
        if !self.begun {
            let response = &output[start..];
            let Some(end) = response.iter().take(LONGEST_LINE).position(|byte| *byte == b'\n') else {
                return Ok(());
            };
            self.begun = true;
            let Some(number) = response[..end].strip_prefix(STREAM) else {
                return Ok(());
            };
            let number = std::str::from_utf8(number).ok().and_then(|text| text.parse().ok());
            self.total =
                number.ok_or_else(|| ExchangeError::Malformed("how much follows cannot be read".to_owned()))?;
            self.left = self.total;
            output.drain(start..=start + end);
        }
        let here = u64::try_from(output.len() - start).unwrap_or(u64::MAX).min(self.left);
        if here == 0 {
            return Ok(());
        }
        let behind = start + usize::try_from(here).unwrap_or(usize::MAX);
        let portion: Vec<u8> = output.drain(start..behind).collect();
        self.left -= here;
        // A receiver that stops reading has given the reason.
        to.send((portion, self.total)).await.map_err(|_| ExchangeError::Disconnected)
    }

    pub(super) fn broken_off(&self) -> ExchangeError {
        let came = self.total - self.left;
        ExchangeError::Incomplete(format!("only {came} of {} bytes came", self.total))
    }
}
