"""The manual, as the console serves it and as deploy/manual.sh writes it. The browser's steps are in manual_browser.cjs."""

import json
import re
import subprocess
from html import unescape

import pytest
from browser_support import require_node, run_in_browser
from harness import request
from paths import ROOT

QUESTIONS = {
    "what is not supported": "will-it-fit",
    "hardware requirements": "sizing",
    "terraform production": "ci",
    "jwt": "jwt",
    "custom domain": "domains",
    "ci/cd": "ci",
    "upgrade": "upgrading",
    "report vulnerability": "reference-compatibility",
    "504": "runbooks-5xx",
    "why 429": "runbooks-429",
    "29 second timeout": "backends",
    "leaked api key": "runbooks-leaked-secret",
    "control plane down": "cluster",
    "lost quorum": "runbooks-lost-quorum",
    "rollback": "runbooks-bad-release",
    "strip path prefix": "routing",
    "sticky sessions": "backends",
    "datadog": "monitoring",
    "redirect http to https": "domains",
    "how much memory do I need": "sizing",
    "kong consumer": "patterns",
    "remove a request header": "patterns",
    "max body size": "patterns",
    "are there plugins": "will-it-fit",
    "which routes are public": "access",
    "run on arm": "installing",
    "how do I add a machine": "operating",
    "renew tls certificate": "domains",
    "limit requests per customer": "limits",
    "restore after losing everything": "backup",
    "block an ip address": "waf",
    "use keycloak for login": "jwt",
    "blue green deployment": "stages",
    "proxy grpc": "streaming",
    "where are my logs": "logs",
    "give a team its own apis": "teams",
    "browser blocks my request": "cors",
    "forgot admin token": "operators",
}


def write_manual(*arguments, cwd):
    return subprocess.run([ROOT / "deploy/manual.sh", *arguments], cwd=cwd, capture_output=True, text=True, timeout=300, check=False)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    require_node()
    parent = tmp_path_factory.mktemp("manual")
    done = write_manual("some prefix/docs", cwd=parent)
    assert done.returncode == 0, done.stderr
    assert "no such heading" not in done.stderr
    return parent / "some prefix/docs"


def search_data(site):
    return json.loads((site / "search-data.js").read_text().removeprefix("var manualPages = ").removesuffix(";\n"))


def test_the_sidebar_search_changelog_and_moved_pages_work_in_a_browser(cluster, site):
    run_in_browser("manual_browser.cjs", url=cluster.ready["console"][0], site=f"{site.as_uri()}/", themes=["light", "dark"], strict=True)


def test_common_questions_find_their_page_among_the_first_three_results(site):
    found = run_in_browser("manual_search.cjs", site=f"{site.as_uri()}/", queries=list(QUESTIONS))
    assert {query: found[query][:3] for query, page in QUESTIONS.items() if page not in found[query][:3]} == {}


def test_pages_for_developers_and_earlier_releases_are_not_searched(site):
    omitted = {"architecture.html", "contributing.html", "limiter.html", "changelog-earlier.html"}
    assert omitted.isdisjoint(name for name, *_ in search_data(site))
    assert all((site / name).exists() for name in omitted)


def test_every_released_page_still_has_an_address(site):
    pages = (ROOT / "tests/data/manual-pages.txt").read_text().split()
    assert len(pages) > 80
    assert [page for page in pages if not (site / f"{page}.html").exists()] == []


def test_the_address_without_a_final_slash_leads_to_the_manual(cluster):
    assert request(cluster.ready["console"][0] + "manual").headers["Location"] == "manual/"


def test_the_console_serves_no_file_outside_the_manual(cluster):
    manual = cluster.ready["console"][0] + "manual/"
    assert request(manual).headers["Content-Type"] == "text/html; charset=utf-8"
    for name in ("../checkout", "/etc/passwd", ".sluice-manual", "missing.html"):
        assert request(manual + name).status == 404, name


def test_the_console_names_the_benchmarks_file_and_only_the_static_site_has_its_figures(cluster, site):
    response = request(cluster.ready["console"][0] + "manual/benchmarks.html")
    assert response.status == 200
    assert b"deploy/docs/benchmarks.md" in response.body
    assert b"Run a benchmark" not in response.body
    assert "Run a benchmark" in (site / "benchmarks.html").read_text()


def test_every_link_and_search_result_leads_to_a_file_and_heading(site):
    pages = {file.name: file.read_text() for file in site.glob("*.html")}
    targets = {file.name for file in site.iterdir()}
    targets |= {f"{name}#{anchor}" for name, html in pages.items() for anchor in re.findall(r'<\w+ id="([^"]+)"', html)}
    links = [(name, unescape(url)) for name, html in pages.items() for url in re.findall(r'<[^>]* (?:href|src)="([^"]*)"', html)]
    links += [("search.html", f"{name}#{anchor}") for name, *_, sections in search_data(site) for anchor, *_ in sections]
    local = [(name, name + url if url.startswith("#") else url) for name, url in links if not re.match("https?://|mailto:", url)]
    assert len(local) > 1000
    assert [(name, url) for name, url in local if url not in targets] == []


def test_files_outside_the_docs_directory_are_linked_or_named(site):
    assert 'href="overview.html#' in (site / "getting-started.html").read_text()
    assert 'href="example-terraform-dynamodb.html"' in (site / "run-your-application.html").read_text().partition("<main")[2]
    assert re.search(r"proto/sluice/admin/v1</code>[^(]*\(?in the repository\)", (site / "reference-operators.html").read_text())
    assert '<img src="images-api.png"' in (site / "overview.html").read_text()


def test_settings_have_line_breaks_and_their_example_urls_are_not_links(site):
    html = (site / "reference-settings.html").read_text()
    assert "</code><br><code>" in html
    assert "Example: https://" in html


def test_the_site_has_the_notice_of_its_search_library(site):
    assert re.search(r"^minisearch \S+ \(MIT\)\n\nCopyright", (site / "licenses.txt").read_text(), re.MULTILINE)


def test_moved_pages_are_not_in_the_sidebar_or_the_search(site):
    moved = {file.name for file in site.glob("*.html") if "data-moved-to" in file.read_text()}
    assert "function-layers.html" in moved
    assert moved.isdisjoint(re.findall(r'href="([^"#]+)', (site / "index.html").read_text()))
    assert moved.isdisjoint(name for name, *_ in search_data(site))


def test_the_console_links_to_existing_pages_and_headings(site):
    routes = (ROOT / "control-plane/console/web/src/views/routes.tsx").read_text()
    links = re.findall(r'^  "?([\w-]+)#?([\w-]*)"?: \[', routes.partition("const MANUAL")[2], re.MULTILINE)
    assert len(links) > 20
    for page, anchor in links:
        html = (site / f"{page}.html").read_text()
        assert "data-moved-to" not in html, page
        assert not anchor or f'id="{anchor}"' in html, page


def test_a_second_run_replaces_only_its_own_files(site):
    (site / "notes.txt").write_text("mine")
    (site / "cors.html").write_text("outdated")
    assert write_manual(site, cwd=site).returncode == 0
    assert (site / "notes.txt").read_text() == "mine"
    assert "<h1" in (site / "cors.html").read_text()


@pytest.mark.usefixtures("site")
@pytest.mark.parametrize(
    ("arguments", "status", "message"),
    [
        ([], 2, "expected one directory, found 0 arguments"),
        (["a", "b"], 2, "expected one directory, found 2 arguments"),
        ([""], 2, "the name of the directory is empty"),
        (["--output"], 2, "unknown option --output"),
        (["index.html"], 2, "index.html is not a directory"),
        (["."], 1, "index.html; move them, or choose another directory"),
    ],
)
def test_a_bad_destination_is_rejected_before_anything_is_written(tmp_path, arguments, status, message):
    (tmp_path / "index.html").write_text("mine")
    done = write_manual(*arguments, cwd=tmp_path)
    assert (done.returncode, message in done.stderr) == (status, True), done.stderr
    assert {file.name: file.read_text() for file in tmp_path.iterdir()} == {"index.html": "mine"}
