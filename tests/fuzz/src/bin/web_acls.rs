//! The target `web_acls` for libFuzzer.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| sluice_fuzz::web_acls::run(input));
