//! The target `request_heads` for libFuzzer.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| sluice_fuzz::request_heads::run(input));
