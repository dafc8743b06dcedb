//! Fuzzes the reader of access logs, HAR files and URL lists. Whatever a file contains, a target must be a plain path without a host.

// Included here, because `reader` imports `super::record`, and `taken` has another module of that name.
#[path = "../../../control-plane/cli/src/commands/compare/entry.rs"]
mod entry;
#[path = "../../../control-plane/cli/src/commands/compare/log_format.rs"]
mod log_format;
#[path = "../../../control-plane/cli/src/commands/compare/reader.rs"]
mod reader;
#[path = "../../../control-plane/cli/src/commands/compare/record.rs"]
#[expect(dead_code, reason = "the target does not read every field of a record")]
mod record;
#[path = "../../../control-plane/cli/src/commands/compare/rows.rs"]
mod rows;

use crate::Target;

/// The `request_logs` fuzz target, with its seeds and mutation dictionary.
pub const TARGET: Target = Target {
    name: "request_logs",
    run,
    seeds: || {
        let seeds = [
            "2026-01-02T03:04:05.678Z {\"httpMethod\":\"GET\",\"path\":\"/prod/a\",\"routeKey\":\"GET /a\",\"status\":-}\r\n",
            "192.0.2.1 - - [02/Jan/2026:03:04:05 +0000] \"GET ANY /a/{b+} HTTP/1.1\" 200 2 id\nPOST https://u@h/a?b#c\n",
            "192.0.2.1,-,GET,/a/{b},/prod/a/1,HTTP/1.1,200\n@timestamp,@message\n1,\"{\"\"path\"\":\"\"/a\"\"}\n\"\n",
            r#"{"log":{"entries":[{"request":{"method":"PUT","url":"http://h//a","headers":[],"postData":{"text":"\""}}}]}}"#,
            "<request id=\"a\"> <httpMethod>GET</httpMethod> <path>/a</path> <status>200</status> </request>\n",
            r#"[[{"field":"@message","value":"/a"}],{"message":"GET /b"}]"#,
            "$context.requestId,$context.httpMethod,$context.path,$context.status\0a,GET,/a,200b,PUT,/b,-\n",
            "id: $context.requestId, key: $context.routeKey\0id: 1, key: GET /aid: 2, key: $default\n",
            "{\"a\":{\"b\":\"$context.routeKey\"},\"c\":$context.status}\0{\"a\":{\"b\":\"GET /a\"},\"c\":-}\n",
        ];
        seeds.map(Vec::from).into()
    },
    words: &[
        "{",
        "}",
        "[",
        "]",
        "\"",
        "\\",
        ",",
        "\r",
        "\n",
        " ",
        "//",
        "@",
        "#",
        "http://",
        "\"events\":[",
        "é",
        "$context.path",
    ],
};

/// Reads the input as a request file. Text before a NUL byte is the stage's access log format.
///
/// # Panics
/// A target could name a host or break a request line, or the positions decrease.
pub fn run(input: &[u8]) {
    let mut parts = input.rsplitn(2, |byte| *byte == 0);
    let file = parts.next().unwrap_or_default();
    let format = parts.next().and_then(|format| log_format::LogFormat::new(&String::from_utf8_lossy(format)));
    let mut previous = None;
    let result = reader::read(file, format.as_ref(), &mut |position, parsed| {
        assert!(previous.replace(position) <= Some(position), "{position:?}");
        let Some(target) = parsed.ok().and_then(|record| record.target) else { return };
        assert!(target.starts_with('/') && !target.starts_with("//"), "{target:?}");
        assert!(target.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'#'), "{target:?}");
    });
    result.expect("a slice can be read");
}
