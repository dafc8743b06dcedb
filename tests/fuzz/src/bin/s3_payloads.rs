//! The libFuzzer entry point for the `s3_payloads` target.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| sluice_fuzz::s3_payloads::run(input));
