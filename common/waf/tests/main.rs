//! Tests of web ACLs through the crate's public interface.
