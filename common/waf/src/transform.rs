//! Text transformations, as described in AWS's developer guide, "Using text transformations in AWS WAF".
//!
//! Every transformation accepts any bytes and takes linear time. Invalid escape sequences stay unchanged.

pub(crate) mod decode;
mod normalize;

use std::borrow::Cow;

use md5::{Digest as _, Md5};
use sha2::Sha256;

type Function = for<'a> fn(&'a [u8]) -> Cow<'a, [u8]>;

const ALL: [(&str, Function); 31] = [
    ("NONE", |text| Cow::Borrowed(text)),
    ("BASE64_DECODE", decode::base64),
    ("BASE64_DECODE_EXT", decode::base64_lenient),
    ("CMD_LINE", normalize::command_line),
    ("CMD_LINE_UNIX", normalize::unix_command_line),
    ("CMD_LINE_WIN", normalize::windows_command_line),
    ("COMPRESS_WHITE_SPACE", normalize::compress_white_space),
    ("CSS_DECODE", decode::css),
    ("ESCAPE_SEQ_DECODE", decode::c_escapes),
    ("HEX_DECODE", decode::hex),
    ("HTML_ENTITY_DECODE", decode::html_entities),
    ("JS_DECODE", decode::javascript),
    ("JS_DECODE_EXT", decode::javascript_paths),
    ("LOWERCASE", |text| text.to_ascii_lowercase().into()),
    ("MD5", |text| Md5::digest(text).to_vec().into()),
    ("NORMALIZE_PATH", normalize::path),
    ("NORMALIZE_PATH_WIN", normalize::windows_path),
    ("REMOVE_COMMENTS_CHAR", normalize::remove_comment_markers),
    ("REMOVE_NULLS", |text| text.iter().copied().filter(|byte| *byte != 0).collect()),
    ("REMOVE_WHITESPACE", |text| text.iter().copied().filter(|byte| !normalize::is_space(*byte)).collect()),
    ("REPLACE_COMMENTS", normalize::replace_comments),
    ("REPLACE_NULLS", |text| text.iter().map(|byte| if *byte == 0 { b' ' } else { *byte }).collect()),
    ("SHA256", |text| Sha256::digest(text).to_vec().into()),
    ("SQL_HEX_DECODE", decode::sql_hex),
    ("TRIM", |text| normalize::trim_end(normalize::trim_start(text)).into()),
    ("TRIM_LEFT", |text| normalize::trim_start(text).into()),
    ("TRIM_RIGHT", |text| normalize::trim_end(text).into()),
    ("UPPERCASE", |text| text.to_ascii_uppercase().into()),
    ("URL_DECODE", decode::url),
    ("URL_DECODE_UNI", decode::url_unicode),
    ("UTF8_TO_UNICODE", decode::utf8_to_unicode),
];

/// A text transformation.
#[derive(Debug, Clone, Copy)]
pub struct Transformation(Function);

impl Transformation {
    /// Returns AWS's names of all transformations.
    pub fn names() -> impl Iterator<Item = &'static str> {
        ALL.into_iter().map(|(name, _)| name)
    }

    /// Returns the transformation with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        ALL.into_iter().find(|(known, _)| *known == name).map(|(_, function)| Self(function))
    }

    /// Transforms `text`.
    pub fn apply(self, text: Cow<'_, [u8]>) -> Cow<'_, [u8]> {
        chain(text, self.0)
    }
}

/// Applies `transformations` in order.
pub(crate) fn apply_all<'a>(transformations: &[Transformation], text: &'a [u8]) -> Cow<'a, [u8]> {
    transformations.iter().fold(Cow::Borrowed(text), |text, transformation| transformation.apply(text))
}

/// Applies `function`, and reuses an owned buffer if the text is unchanged.
pub(crate) fn chain(text: Cow<'_, [u8]>, function: Function) -> Cow<'_, [u8]> {
    match text {
        Cow::Borrowed(text) => function(text),
        Cow::Owned(text) => {
            let changed = match function(&text) {
                Cow::Borrowed(part) if part.len() == text.len() => None,
                result => Some(result.into_owned()),
            };
            Cow::Owned(changed.unwrap_or(text))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CASES: &[(&str, &[u8], &[u8])] = &[
        ("NONE", b"A%41", b"A%41"),
        ("BASE64_DECODE", b"aGVsbG8=", b"hello"),
        ("BASE64_DECODE", b"aGVsbG8", b"hello"),
        ("BASE64_DECODE", b"aGVs!bG8=", b"hel"),
        ("BASE64_DECODE_EXT", b"aG.Vs\n!bG8=", b"hello"),
        ("CMD_LINE", b"C^a\"T  \\'/Etc ,; x (y", b"cat/etc x(y"),
        ("CMD_LINE_UNIX", b"  C\\a\"T \t /Etc ", b"cat /etc"),
        ("CMD_LINE_WIN", b" D^IR  \"c:\\\\Windows\" ", b"dir c:\\windows"),
        ("COMPRESS_WHITE_SPACE", b"a \t\r\n\x0b\xa0b c", b"a b c"),
        ("CSS_DECODE", b"ja\\vascript \\3c b\\00003E\\ff21", b"javascript <b>A"),
        ("ESCAPE_SEQ_DECODE", br"\n\x41\0101\?\q\xZ", b"\nAA?\\q\\xZ"),
        ("HEX_DECODE", b"414243", b"ABC"),
        ("HEX_DECODE", b"41zz4", b"Azz4"),
        ("HTML_ENTITY_DECODE", b"&lt;&#x41;&#66&QUOT;&nbsp;&amp;&x;&#;&#00000000060;", b"<AB\"\xa0&&x;&#;<"),
        ("JS_DECODE", br"\u003c\uFF21\x41\101\n\q\u12", b"<AAA\nqu12"),
        ("JS_DECODE_EXT", br"\u0041 c:\windows", br"A c:\windows"),
        ("LOWERCASE", b"AbC\xc4", b"abc\xc4"),
        ("MD5", b"", b"\xd4\x1d\x8c\xd9\x8f\x00\xb2\x04\xe9\x80\x09\x98\xec\xf8\x42\x7e"),
        ("NORMALIZE_PATH", b"/a//b/./c/../d/", b"/a/b/d/"),
        ("NORMALIZE_PATH", b"../../a/../b", b"../../b"),
        ("NORMALIZE_PATH", b"/../a/b/..", b"/a/"),
        ("NORMALIZE_PATH_WIN", br"a\b\..\c", b"a/c"),
        ("REMOVE_COMMENTS_CHAR", b"a/*b*/c--d#e-f", b"abcde-f"),
        ("REMOVE_NULLS", b"a\0b", b"ab"),
        ("REMOVE_WHITESPACE", b" a\tb\n", b"ab"),
        ("REPLACE_COMMENTS", b"a/*x*//**/b*/c/* open", b"a  b*/c "),
        ("REPLACE_NULLS", b"a\0b", b"a b"),
        ("SQL_HEX_DECODE", b"x=0x414243 0xZ 10", b"x=ABC 0xZ 10"),
        ("TRIM", b" a b\t", b"a b"),
        ("TRIM_LEFT", b" a ", b"a "),
        ("TRIM_RIGHT", b" a ", b" a"),
        ("UPPERCASE", b"aBc", b"ABC"),
        ("URL_DECODE", b"a+b%3c%zz%u0041%2541%4", b"a b<%zz%u0041%41%4"),
        ("URL_DECODE_UNI", b"%u0041%uFF1C%41+", b"A<A "),
        ("UTF8_TO_UNICODE", b"a\xc3\xa4\xff", b"a%u00e4\xff"),
    ];

    #[test]
    fn transformations_produce_the_documented_text() {
        for (name, input, expected) in CASES {
            for input in [Cow::Borrowed(*input), Cow::Owned(input.to_vec())] {
                let output = Transformation::from_name(name).unwrap().apply(input);
                assert_eq!(output.escape_ascii().to_string(), expected.escape_ascii().to_string(), "{name}");
            }
        }
        let digest = Transformation::from_name("SHA256").unwrap().apply(Cow::Borrowed(b"abc"));
        assert_eq!((digest.len(), &digest[..4]), (32, &b"\xba\x78\x16\xbf"[..]));
    }
}
