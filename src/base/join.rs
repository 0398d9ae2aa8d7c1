//! Waits for one future for each host or member.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::future::MaybeDone;

/// Runs the futures concurrently, and returns their outputs in order.
///
/// Every wakeup polls all unfinished futures, which suits a few dozen. For more, use `futures_util::future::join_all`.
/// That adds a scheduler, which is compiled again for each caller.
pub fn join_all<F: Future>(futures: impl IntoIterator<Item = F>) -> JoinAll<F> {
    let mut started = Vec::new();
    for future in futures {
        started.push(Box::pin(MaybeDone::Future(future)));
    }
    JoinAll(started)
}

#[must_use = "futures do nothing unless they are awaited"]
pub struct JoinAll<F: Future>(Vec<Pin<Box<MaybeDone<F>>>>);

impl<F: Future> Future for JoinAll<F> {
    type Output = Vec<F::Output>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let mut is_pending = false;
        for future in &mut self.0 {
            is_pending |= future.as_mut().poll(context).is_pending();
        }
        if is_pending {
            return Poll::Pending;
        }

        let mut outputs = Vec::new();
        for future in &mut self.0 {
            outputs.push(future.as_mut().take_output().expect("every future has finished"));
        }
        Poll::Ready(outputs)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    #[test]
    fn outputs_keep_their_order_when_a_later_future_finishes_first() {
        let (first_sender, first) = oneshot::channel();
        let (second_sender, second) = oneshot::channel();
        let mut both = join_all([first, second]);

        second_sender.send("second").unwrap();
        assert_eq!((&mut both).now_or_never(), None);

        first_sender.send("first").unwrap();
        assert_eq!(both.now_or_never(), Some(vec![Ok("first"), Ok("second")]));
    }

    #[test]
    fn a_waiting_future_does_not_delay_later_ones() {
        let (sender, receiver) = oneshot::channel();
        let wait = async { receiver.await.unwrap() };
        let release = async { sender.send(()).unwrap() };
        let mut both = join_all([wait.boxed(), release.boxed()]);

        assert_eq!((&mut both).now_or_never(), None);
        assert_eq!(both.now_or_never(), Some(vec![(), ()]));
    }
}
