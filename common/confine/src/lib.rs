//! Confines child processes.
