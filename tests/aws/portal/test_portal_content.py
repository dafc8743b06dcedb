"""A portal's branding, guides, visibility and notifications."""

import json

import pytest
from browser_support import run_in_browser
from harness import eventually
from lambda_support import unique
from sdk_support import run

pytest.importorskip("joserfc")
from oidc_provider import start_provider
from portal_support import (
    LIBRARY,
    MARKER,
    MARKUP,
    SUBSCRIBE,
    Developer,
    Portal,
    import_api,
    publish,
    receive_webhooks,
    run_cli,
    start_backend,
)

LOGO = """<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32" onload="document.documentElement.id='ran'">
<script>document.documentElement.id='ran'</script><rect width="32" height="32" rx="8" fill="#f59f00"/><path d="M8 24 16 7l8 17z" fill="#fff"/></svg>"""
UNSAFE = [MARKUP, "<script>alert(1)</script>", "[a](javascript:alert(1))", "<JaVaScRiPt:alert(1)>", "![b](data:image/svg+xml,x)", "[c](//other.example)"]
GUIDE = """# Getting started

Send your token with **every** request, and read the [terms](/guides/terms).

> [!NOTE]
> Tokens expire after an hour.

## First request

1. Create a token.
2. List the books.

```sh
curl -H 'Authorization: Bearer TOKEN' https://api.example.com/books
```

| Status | Meaning |
|--:|---|
| 429 | Too many requests |

[d](java&#115;cript:alert(1))

""" + "\n\n".join(UNSAFE)


@pytest.fixture(scope="module")
def provider():
    with start_provider() as running:
        yield running


@pytest.fixture(scope="module")
def backend():
    with start_backend() as running:
        yield running


@pytest.fixture
def portal(cluster, provider, backend, tmp_path):
    return Portal(cluster.cli, cluster.ready["gateway"], tmp_path, provider, backend)


@pytest.fixture
def logo(tmp_path):
    file = tmp_path / "logo.svg"
    file.write_text(LOGO)
    return file


@pytest.mark.slow
@pytest.mark.parametrize("every_view", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_browser_shows_branding_markdown_and_typed_try_it(cluster, backend, logo, tmp_path, every_view):
    name, site, _ = publish(cluster, import_api(cluster, LIBRARY, backend=backend.url))
    texts = ["--title", "Acme Developers", "--description", "Build with **Acme**.", "--footer", "© Acme · [Terms](/guides/terms)"]
    cluster.cli("portal", "set", name, "--logo", logo, "--favicon", logo, "--accent-color", "#f59f00", "--link", "Status=https://status.example.com/?a=b", *texts)
    for slug, text in [("start", GUIDE), ("terms", "# Terms of use\n\nBe kind.")]:
        assert run_cli(cluster, "portal", "guide", "put", name, slug, "-", stdin=text).returncode == 0

    def is_served():
        assert site.request("/guides/terms").status == 200

    eventually(is_served)
    settings = {"origin": site.origin(), "unsafe": UNSAFE, "everyView": every_view, "themes": ["light", "dark"][: 1 + every_view]}
    samples = run_in_browser("portal_content_browser.cjs", **settings)
    commands = {"curl": ["sh", "-c"], "Python": ["python3", "-c"], "JavaScript": ["node", "--input-type=module", "-e"]}
    for language, command in commands.items():
        assert json.loads(json.loads(run(tmp_path, *command, samples[language]))["body"]) == {"title": 'It\'s "Émile" `${x}` \\'}
        assert backend.headers["authorization"] == "Bearer YOUR_TOKEN"
    cluster.cli("portal", "guide", "remove", name, "terms")
    cluster.cli("portal", "set", name, "--logo", "none")

    def is_removed():
        assert [site.request(path).status for path in ("/guides/terms", "/api/guides/terms", "/branding/logo")] == [404] * 3

    eventually(is_removed)


def test_invalid_settings_are_rejected(cluster, portal, tmp_path):
    (tmp_path / "page.png").write_text("<html><script>alert(1)</script>")
    (tmp_path / "large").write_text(LOGO + " " * 500_000)
    portal.cli("portal", "publish", portal.name, portal.api_id, "prod", "--visibility", "signed-in")
    before = portal.cli("portal", "get", portal.name)
    for verb, arguments, message in [
        ("set", ["--logo", tmp_path / "page.png"], "expected a PNG"),
        ("set", ["--logo", tmp_path / "large"], "at most 102400 bytes"),
        ("set", ["--accent-color", "red;}"], "expected a colour"),
        ("set", ["--link", "Help=javascript:alert(1)"], "http, https or mailto"),
        ("set", ["--webhook", "http://127.0.0.1:9"], "requires a signing secret"),
        ("set", ["--issuer", "none"], "the portal has no sign-in"),
        ("publish", [portal.api_id, "prod", "--visibility", "public", "--require-claim", "a=b"], "cannot require claims"),
        ("guide put", ["../a", tmp_path / "page.png"], "a-z, 0-9 and -"),
        ("guide put", ["a", tmp_path / "large"], "the limit is 409600"),
    ]:
        assert message in run_cli(cluster, "portal", *verb.split(), portal.name, *arguments).stderr
    assert portal.cli("portal", "get", portal.name) == before


def test_visibility_covers_the_catalog_downloads_try_it_and_plans(portal, provider):
    def expect(visitor, is_visible):
        catalog = visitor.request("/api/catalog").body
        assert [text.encode() in catalog for text in (portal.api_id, portal.free)] == [is_visible] * 2
        for path in (f"/downloads/{portal.api_id}/prod/openapi.json", f"/try/{portal.api_id}/prod/status"):
            response = visitor.request(path, headers=MARKER)
            assert response.status == (200 if is_visible else 404)
            assert "no-store" in response.headers["Cache-Control"]

    command = ["portal", "publish", portal.name, portal.api_id, "prod"]
    outsider, invalid = Developer(portal, "outsider").sign_in(), Developer(portal, "invalid")
    invalid.cookies["portal-session"] = "not-a-session"
    portal.cli(*command, "--visibility", "signed-in")
    eventually(lambda: expect(portal, False))
    expect(invalid, False)
    expect(outsider, True)

    portal.cli(*command, "--require-claim", "groups=partners")
    portal.cli(*command)
    provider.claims["partner"] = {"groups": ["staff", "partners"]}
    partner = Developer(portal, "partner").sign_in()
    eventually(lambda: expect(outsider, False))
    expect(outsider.sign_in(), False)
    expect(partner, True)
    assert outsider.refusal(SUBSCRIBE, portal.free) == "this portal does not offer the plan"
    partner.new_key(portal.free)

    portal.cli(*command, "--require-claim", "groups=admins")
    eventually(lambda: expect(partner, False))
    portal.cli(*command, "--visibility", "public")
    eventually(portal.openapi)


def test_webhooks_are_signed_retried_and_ordered(portal, tmp_path):
    with receive_webhooks(portal, tmp_path) as receiver:
        assert portal.cli("portal", "get", portal.name)["signingSecret"].startswith("sealed:")
        Developer(portal, "ann").sign_in().act(SUBSCRIBE, portal.gold)
        [subscription] = portal.subscriptions()
        portal.cli("portal", "subscription", "approve", portal.name, subscription["id"])
        [failed] = receiver.events(503, 1)
        receiver.status = 204
        events = receiver.events(204, 2)
        assert [event["type"] for event in events.values()] == ["subscription.pending", "subscription.approved"]
        assert {"portal": portal.name, "subscriptionId": subscription["id"], "planName": "Gold"}.items() <= events[failed]["data"].items()

        def is_drained():
            assert not portal.subscriptions("--status", "approved")[0].get("pendingEvents")

        eventually(is_drained)


@pytest.mark.slow
def test_console_shows_requests_and_creates_a_branded_portal_with_its_domain(cluster, portal, logo):
    Developer(portal, "ann").sign_in().act(SUBSCRIBE, portal.gold)
    name = unique("new").lower()
    run_in_browser("portal_console_browser.cjs", url=cluster.ready["console"][0], existing=portal.name, name=name, logo=str(logo), themes=["light", "dark"])
    assert [one["status"] for one in portal.subscriptions()] == ["APPROVED"]
    assert portal.cli("portal", "get", portal.name)["stages"][0]["visibility"] == "SIGNED_IN"
    portal.domain = f"{name}.localhost"
    assert [portal.request(path).body.decode() for path in ("/branding/logo", "/api/guides/start")] == [LOGO, "Hello"]
