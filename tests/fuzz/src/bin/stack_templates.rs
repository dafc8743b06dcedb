//! The libFuzzer entry point for the `stack_templates` target.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| sluice_fuzz::stack_templates::run(input));
