//! The libFuzzer entry point for the `mcp_arguments` target.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| sluice_fuzz::mcp_arguments::run(input));
