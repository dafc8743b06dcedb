//! The libFuzzer entry point for the `function_calls` target.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| sluice_fuzz::function_calls::run(input));
