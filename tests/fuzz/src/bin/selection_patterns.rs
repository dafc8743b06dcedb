//! The target `selection_patterns` for libFuzzer.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| sluice_fuzz::selection_patterns::run(input));
