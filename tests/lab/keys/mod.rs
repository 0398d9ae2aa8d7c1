//! Restores of single keys, and logical restores.

mod restore;
