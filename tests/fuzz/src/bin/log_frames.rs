//! The libFuzzer entry point for the `log_frames` target.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| sluice_fuzz::log_frames::run(input));
