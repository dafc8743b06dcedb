"""Compares the regular expressions of WAF rules with libpcre2, the library behind `grep -P`."""

import contextlib
import ctypes
import ctypes.util
import random
import urllib.parse

import pytest
from waf_support import WafCluster

PATTERNS = r"""
    \<\?php \<\/script \<\!ENTITY \-\-\> [;&&|] [<~~>] [+--] \.php$ \<script\> \${jndi: {"a" [^[] \Qa.b\E \h a\Z \0 [é] \v \e \cJ \101 \x4 \x{41}
    []a] [^]a] [a[b]] [\b] [[:^alpha:]] (?i)[[:upper:]] (?i)[^a] (?m)^$ (?m)a$ a$\n a$\b (a$|b)\s (?s)a.b a\Nb a(?#c)+b (?|a|b) [[:<:]]b \b{start} ^\s$
"""
TEXTS = ["<?php", "</script", "<!ENTITY", "-->", "a.php\n", "a.php\n\n", "my script", "<script>", "${jndi:", '{"a"', "a.b", "a b", "a\nb", "a\n"]
TEXTS += ["", "b]", "aab", *";~,[]\t\0\v\n\x1b\x04\bAé"]
TOKENS = r"""
    a a b B - . ^ $ $ | * + ? *? {2} {1,2} {0,} { } ( ( ) ) (?: (?i) (?m) (?s) (?x) (?-i) (?i: (?#) [ [ [^ ] ] && ~~ [:lower:] [:^upper:] : #
    \n \s \S \w \W \b \B \Z \z \A \Q \E \< \- \] \h \v \x61 \142 é
"""


@pytest.fixture(scope="module")
def waf(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        yield WafCluster(stack, tmp_path_factory.mktemp("waf"))


@pytest.fixture(scope="module")
def pcre():
    """A function that compiles a pattern to a predicate, or to None if it is invalid."""
    library = ctypes.CDLL(ctypes.util.find_library("pcre2-8") or pytest.skip("needs libpcre2"))
    pointer, size = ctypes.c_void_p, ctypes.c_size_t
    library.pcre2_compile_8.restype = library.pcre2_match_data_create_8.restype = pointer
    found = pointer(library.pcre2_match_data_create_8(1, None))

    def compile_pattern(pattern):
        error, offset = ctypes.byref(ctypes.c_int()), ctypes.byref(size())
        code = library.pcre2_compile_8(pattern.encode(), size(len(pattern.encode())), 0, error, offset, None)
        return code and (lambda text: library.pcre2_match_8(pointer(code), text, size(len(text)), size(0), 0, found, None) >= 0)

    return compile_pattern


def assert_same_matches(waf, pcre, patterns, texts):
    field = {"FieldToMatch": {"SingleQueryArgument": {"Name": "q"}}, "TextTransformations": [{"Priority": 0, "Type": "URL_DECODE"}]}

    def rule(index, pattern):
        count = {"CustomRequestHandling": {"InsertHeaders": [{"Name": f"r{index}", "Value": "1"}]}}
        return f"r{index}", {"RegexMatchStatement": {"RegexString": pattern, **field}}, {"Action": {"Count": count}}

    api = waf.http_api(waf.web_acl(*(rule(*entry) for entry in enumerate(patterns))))
    references = {pattern: pcre(pattern) for pattern in patterns}
    for text in texts:
        response = api.call("/prod/a?q=" + urllib.parse.quote(text))
        assert response.status == 200, (text, response.body)
        headers = response.json()["headers"]
        matched = {pattern for index, pattern in enumerate(patterns) if f"x-amzn-waf-r{index}" in headers}
        assert matched == {pattern for pattern in patterns if references[pattern](text.encode())}, repr(text)


def test_patterns_match_as_in_pcre(waf, pcre):
    assert_same_matches(waf, pcre, [*PATTERNS.split(), "(?x) a [ ] b # c"], TEXTS)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(50))
def test_random_patterns_match_as_in_pcre(waf, pcre, seed):
    generator, patterns, tokens = random.Random(seed), [], [*TOKENS.split(), " ", "\n"]
    while len(patterns) < 80:
        pattern = "".join(generator.choices(tokens, k=generator.randint(1, 4)))
        pattern = generator.choice(["{}", "[{}]", "({})+", "(?m){}"]).format(pattern) + "".join(generator.choices(tokens, k=generator.randint(0, 3)))
        # A possessive quantifier is valid, but becomes invalid when its + is replaced with *.
        if pcre(pattern) and pcre(pattern.replace("+", "*")):
            patterns.append(pattern)
    texts = ["".join(generator.choices("aaabbAB\n\n\n -]&<{é", k=generator.randint(0, 4))) for _ in range(100)]
    assert_same_matches(waf, pcre, patterns, texts)


@pytest.mark.parametrize(("pattern", "reason"), [("a++a", "possessive"), (r"\u0041", r"\u"), (r"(a)\1", "backreferences")])
def test_unsupported_patterns_are_rejected(waf, pattern, reason):
    done = waf.run("waf", "regex-set", "create", "unsupported", pattern)
    assert done.returncode != 0 and reason in done.stderr and "RegexString" in done.stderr
