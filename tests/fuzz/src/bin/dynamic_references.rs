//! The libFuzzer entry point for the `dynamic_references` target.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| sluice_fuzz::dynamic_references::run(input));
