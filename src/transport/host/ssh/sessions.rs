//! Spreads sessions over several connections if sshd's `MaxSessions` is too low for one.

use std::sync::Arc;

/// The connections to one host, and the number of sessions that its sshd allows on each.
pub(super) struct Sessions<S> {
    connections: Vec<Slot<S>>,
    /// Unknown until sshd has refused a session.
    limit: Option<usize>,
    has_opened_one: bool,
}

/// What it means that sshd has refused a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    LimitReached,
    NoneAllowed,
}

/// The place of one session on a connection. Dropping it frees the place.
pub(super) struct Slot<S> {
    pub(super) connection: Arc<S>,
    /// Shared by the slots of one connection, in order to count them.
    users: Arc<()>,
}

impl<S> Slot<S> {
    /// The number of sessions on the connection. The entry in `Sessions` is not one.
    fn session_count(&self) -> usize {
        Arc::strong_count(&self.users) - 1
    }
}

impl<S> Default for Sessions<S> {
    fn default() -> Self {
        Self { connections: Vec::new(), limit: None, has_opened_one: false }
    }
}

impl<S> Sessions<S> {
    /// Adds a connection, unless it is known.
    pub(super) fn add(&mut self, connection: &Arc<S>) {
        if !self.connections.iter().any(|known| Arc::ptr_eq(&known.connection, connection)) {
            self.connections.push(Slot { connection: connection.clone(), users: Arc::default() });
        }
    }

    /// Reserves a place on the first connection that is not full.
    pub(super) fn take_free_slot(&self) -> Option<Slot<S>> {
        let has_capacity = |known: &&Slot<S>| self.limit.is_none_or(|limit| known.session_count() < limit);
        let free = self.connections.iter().find(has_capacity)?;
        Some(Slot { connection: free.connection.clone(), users: free.users.clone() })
    }

    pub(super) fn record_opened(&mut self) {
        self.has_opened_one = true;
    }

    /// Lowers the limit after sshd has refused the session of this slot.
    pub(super) fn record_refusal(&mut self, slot: &Slot<S>) -> Refusal {
        let others = slot.session_count().saturating_sub(1);
        self.limit = Some(others.clamp(1, self.limit.unwrap_or(usize::MAX)));
        if self.has_opened_one || others > 0 { Refusal::LimitReached } else { Refusal::NoneAllowed }
    }

    pub(super) fn connection_count(&self) -> usize {
        self.connections.len()
    }

    /// Forgets the connection, but not the limit.
    pub(super) fn remove(&mut self, connection: &Arc<S>) {
        self.connections.retain(|known| !Arc::ptr_eq(&known.connection, connection));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sessions_beyond_the_limit_need_another_connection() {
        let mut sessions = Sessions::default();
        sessions.add(&Arc::new("first"));
        let mut open: Vec<_> = (0..5).map(|_| sessions.take_free_slot().unwrap()).collect();
        while open.len() > 2 {
            assert_eq!(sessions.record_refusal(&open.pop().unwrap()), Refusal::LimitReached);
        }
        assert!(sessions.take_free_slot().is_none());

        sessions.add(&Arc::new("second"));
        let more = [sessions.take_free_slot().unwrap(), sessions.take_free_slot().unwrap()];
        assert!(more.iter().all(|slot| *slot.connection == "second") && sessions.take_free_slot().is_none());
        open.pop();
        assert_eq!(*sessions.take_free_slot().unwrap().connection, "first");
    }

    #[test]
    fn a_refused_first_session_means_that_none_is_allowed() {
        let mut sessions = Sessions::default();
        sessions.add(&Arc::new(()));
        let slot = sessions.take_free_slot().unwrap();
        assert_eq!(sessions.record_refusal(&slot), Refusal::NoneAllowed);
        sessions.record_opened();
        assert_eq!(sessions.record_refusal(&slot), Refusal::LimitReached, "the last session may still be closing");
    }
}
