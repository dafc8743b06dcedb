use proptest::prelude::*;

use super::*;

const W3C: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
const AWS: &str = "Root=1-5759e988-bd862e3fe1be46a994272793;Parent=53995c3f42cd8ad8;Sampled=1";

fn read(sent: &[(&HeaderName, &str)]) -> ClientTraceContext {
    let mut headers = HeaderMap::new();
    for (name, value) in sent {
        headers.append(*name, HeaderValue::from_bytes(value.as_bytes()).unwrap());
    }
    ClientTraceContext::read(&headers)
}

fn incoming(trace_id: u128, parent_id: u64, sampled: Option<bool>, named_by: NamedBy) -> ClientTraceContext {
    ClientTraceContext {
        trace_id: NonZeroU128::new(trace_id),
        parent_id: NonZeroU64::new(parent_id),
        sampled,
        named_by,
    }
}

#[test]
fn the_examples_of_both_specifications_are_read() {
    let from_w3c = incoming(0x4bf9_2f35_77b3_4da6_a3ce_929d_0e0e_4736, 0x00f0_67aa_0ba9_02b7, Some(true), NamedBy::W3c);
    let from_aws =
        incoming(0x5759_e988_bd86_2e3f_e1be_46a9_9427_2793, 0x5399_5c3f_42cd_8ad8, Some(true), NamedBy::Other);
    assert_eq!(read(&[(&TRACEPARENT, W3C)]), from_w3c);
    assert_eq!(read(&[(&TRACE_ID, AWS)]), from_aws);
    assert_eq!(read(&[(&TRACE_ID, AWS), (&TRACEPARENT, W3C)]), from_w3c, "W3C's goes first");
    assert_eq!(read(&[]), ClientTraceContext::default());
}

#[test]
fn a_traceparent_that_is_not_valid_counts_as_absent() {
    for (text, reason) in [
        ("", "nothing"),
        ("00", "a part"),
        ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7", "no flags"),
        ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-1", "half of the flags"),
        ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01-", "more than version 00 has"),
        ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-0x", "flags that are none"),
        ("00-4BF92F3577B34DA6A3CE929D0E0E4736-00f067aa0ba902b7-01", "upper case"),
        ("00-+bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", "a sign"),
        ("00-00000000000000000000000000000000-00f067aa0ba902b7-01", "no trace"),
        ("00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01", "no span"),
        ("00_4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", "another separator"),
        ("ff-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", "a version that never is"),
        ("01-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01x", "a longer flag"),
    ] {
        assert_eq!(read(&[(&TRACEPARENT, text)]), ClientTraceContext::default(), "{reason}: {text}");
    }
    assert_eq!(
        read(&[(&TRACEPARENT, W3C), (&TRACEPARENT, W3C)]),
        ClientTraceContext::default(),
        "two of them name no trace"
    );
    for later in [W3C.replacen("00", "01", 1), W3C.replacen("00", "cc", 1) + "-what-is-to-come"] {
        assert_eq!(read(&[(&TRACEPARENT, &later)]), read(&[(&TRACEPARENT, W3C)]), "{later}");
    }
}

#[test]
fn aws_trace_fields_are_optional_and_unordered() {
    let root = 0x5759_e988_bd86_2e3f_e1be_46a9_9427_2793;
    for (text, expect) in [
        ("Root=1-5759e988-bd862e3fe1be46a994272793", (root, 0, None)),
        ("Self=1-0-0;Sampled=0; Root=1-5759e988-bd862e3fe1be46a994272793 ;CalledFrom=app", (root, 0, Some(false))),
        ("Root=1-5759e988-bd862e3fe1be46a994272793;Sampled=?", (root, 0, None)),
        ("Root=1-5759e988-bd862e3fe1be46a994272793;Parent=53995c3f42cd8ad", (root, 0, None)),
        ("Sampled=1", (0, 0, Some(true))),
        ("Parent=53995c3f42cd8ad8;Sampled=1", (0, 0, Some(true))),
        ("Root=2-5759e988-bd862e3fe1be46a994272793", (0, 0, None)),
        ("Root=1-5759e988-bd862e3fe1be46a9942727931", (0, 0, None)),
        ("Root=1-5759e988-bd862e3fe1be46a99427279", (0, 0, None)),
        ("Root=1-00000000-000000000000000000000000", (0, 0, None)),
        ("Root=1-2-3", (0, 0, None)),
        ("Root=;;=;Root", (0, 0, None)),
    ] {
        assert_eq!(read(&[(&TRACE_ID, text)]), incoming(expect.0, expect.1, expect.2, NamedBy::Other), "{text}");
    }
}

proptest! {
    #[test]
    fn trace_headers_round_trip(trace_id in 1_u128.., span_id in 1_u64.., sampled: bool) {
        let span = SpanContext {
            trace_id: NonZeroU128::new(trace_id).unwrap(),
            span_id: NonZeroU64::new(span_id).unwrap(),
            sampled,
        };
        let (w3c, aws) = (span.traceparent(), span.trace_id_header());
        let read_again = read(&[(&TRACEPARENT, w3c.to_str().unwrap())]);
        prop_assert_eq!(read_again, incoming(trace_id, span_id, Some(sampled), NamedBy::W3c));
        let read_again = read(&[(&TRACE_ID, aws.to_str().unwrap())]);
        prop_assert_eq!(read_again, incoming(trace_id, span_id, Some(sampled), NamedBy::Other));
    }

    #[test]
    fn malformed_trace_headers_are_ignored_without_a_panic(
        bytes in prop::collection::vec(any::<u8>(), 0..80),
        place in 0_usize..55,
        byte: u8,
    ) {
        let _ = ClientTraceContext::from_w3c(&bytes);
        let found = ClientTraceContext::from_aws(&bytes);
        prop_assert!(found.trace_id.is_some() || found.parent_id.is_none());
        // Corrupt one byte of a valid header. If it still parses, it must be well-formed.
        let mut damaged = W3C.as_bytes().to_vec();
        damaged[place] = byte;
        if ClientTraceContext::from_w3c(&damaged).is_some() {
            let is_digit = byte.is_ascii_digit() || matches!(byte, b'a'..=b'f');
            prop_assert!(is_digit || (byte == b'-' && matches!(place, 2 | 35 | 52)));
        }
        let _ = ClientTraceContext::from_aws(&damaged);
    }
}
