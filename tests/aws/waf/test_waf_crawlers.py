"""Bot Control verifies crawlers by forward-confirmed reverse DNS. The data nodes use only this file's loopback name server."""

import concurrent.futures
import contextlib
import ipaddress
import json
import socketserver
import struct
import threading

import boto3
import pytest
from harness import eventually
from waf_support import WafCluster

A, PTR, AAAA = 1, 12, 28
SERVFAIL, NXDOMAIN = 2, 3
LABEL = "awswaf:managed:aws:bot-control:bot:"
GROUP = {"VendorName": "AWS", "Name": "AWSManagedRulesBotControlRuleSet"}
GOOGLEBOT = "Mozilla/5.0 (compatible; Googlebot/2.1; +http://www.google.com/bot.html)"
BINGBOT = "Mozilla/5.0 (compatible; bingbot/2.0; +http://www.bing.com/bingbot.htm)"


class NameServer(socketserver.ThreadingUDPServer):
    """Serves `records`, and logs the queried names. A query for a name in `gates` waits for its event."""

    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Query)
        self.records, self.gates, self.failing, self.queries = {}, {}, set(), []

    def add(self, address, host, forward=None):
        """Points `address` to `host`, and `host` to `forward` or back to `address`."""
        self.records.setdefault((reverse(address), PTR), []).append(b"".join(bytes([len(part)]) + part.encode() for part in f"{host}.".split(".")))
        target = ipaddress.ip_address(forward or address)
        self.records[host.lower(), A if target.version == 4 else AAAA] = [target.packed]


class Query(socketserver.BaseRequestHandler):
    def handle(self):
        (message, sock), labels, end = self.request, [], 12
        while length := message[end]:
            labels.append(message[end + 1 : end + 1 + length].decode())
            end += length + 1
        name, kind = ".".join(labels).lower(), int.from_bytes(message[end + 1 : end + 3], "big")
        self.server.queries.append(name)
        if gate := self.server.gates.get(name):
            gate.wait(30)
        found = self.server.records.get((name, kind), [])
        status = SERVFAIL if name in self.server.failing else 0 if found else NXDOMAIN
        records = b"".join(struct.pack("!HHHIH", 0xC00C, kind, 1, 60, len(data)) + data for data in found)
        header = message[:2] + struct.pack("!5H", 0x8180 | status, 1, len(found), 0, 0)
        sock.sendto(header + message[12 : end + 5] + records, self.client_address)


def reverse(address):
    return ipaddress.ip_address(address).reverse_pointer


@pytest.fixture(scope="module")
def dns():
    with NameServer() as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture(scope="module")
def waf(tmp_path_factory, dns):
    """Only the first data node trusts X-Forwarded-For."""
    servers = f"--waf-dns-servers=127.0.0.1:{dns.server_address[1]}"
    with contextlib.ExitStack() as stack:
        yield WafCluster(stack, tmp_path_factory.mktemp("crawlers"), [servers, "--trusted-proxies=127.0.0.1/32"], [servers])


def mark(name):
    """Returns a rule that passes a label to the backend as a header."""
    headers = [{"Name": name.replace(":", "-"), "Value": "1"}]
    statement = {"LabelMatchStatement": {"Scope": "LABEL", "Key": LABEL + name}}
    return headers[0]["Name"], statement, {"Action": {"Count": {"CustomRequestHandling": {"InsertHeaders": headers}}}}


@pytest.fixture(scope="module")
def site(waf):
    """An API behind Bot Control, which only counts HTTP libraries."""
    excluded = [{"Name": "CategoryHttpLibrary"}, {"Name": "SignalNonBrowserUserAgent"}]
    bots = ("bots", {"ManagedRuleGroupStatement": GROUP | {"ExcludedRules": excluded}}, {"OverrideAction": {"None": {}}})
    return waf.http_api(waf.web_acl(bots, *map(mark, ["verified", "unverified", "name:googlebot", "organization:google", "category:search_engine"])))


def crawl(site, address, agent=GOOGLEBOT, node=0):
    return site.call("/prod/page", headers={"User-Agent": agent, "X-Forwarded-For": address}, node=node)


def labels(response):
    assert response.status == 200
    return {name.removeprefix("x-amzn-waf-") for name in json.loads(response.body)["headers"] if name.startswith("x-amzn-waf-")}


def lookups(waf, kind):
    prefix = f'sluice_waf_crawler_lookups_total{{kind="{kind}"}} '
    return sum(int(line.removeprefix(prefix)) for line in waf.metric_lines() if line.startswith(prefix))


def blocked_after_lookup(waf, site, address, kind):
    """Asserts that the lookup ends with the result `kind`, so that the block is not due to a timeout."""
    before = lookups(waf, kind)
    assert crawl(site, address).status == 403

    def has_ended():
        assert lookups(waf, kind) == before + 1

    eventually(has_ended)
    assert crawl(site, address).status == 403


@pytest.mark.parametrize(("address", "host"), [("192.0.2.1", "crawl-1.googlebot.com"), ("2001:db8::1", "Crawl-6.GoogleBot.com")])
def test_a_genuine_crawler_is_admitted_and_labelled(site, dns, address, host):
    dns.add(address, "other.example")
    dns.add(address, host)
    assert eventually(lambda: labels(crawl(site, address))) == {"verified", "name-googlebot", "organization-google", "category-search_engine"}
    queries = len(dns.queries)
    assert crawl(site, address).status == 200
    assert crawl(site, address, BINGBOT).status == 403
    assert len(dns.queries) == queries
    assert "other.example" not in dns.queries


def test_impostors_are_blocked(waf, site, dns):
    dns.add("192.0.2.10", "crawl-10.googlebot.com", forward="192.0.2.99")
    dns.add("192.0.2.11", "crawl.googlebot.com.example")
    dns.add("192.0.2.12", "12.2.0.192.bc.googleusercontent.com")
    for address in ("192.0.2.10", "192.0.2.11", "192.0.2.12", "192.0.2.13"):
        blocked_after_lookup(waf, site, address, "unverified")
    dns.failing.add(reverse("192.0.2.14"))
    blocked_after_lookup(waf, site, "192.0.2.14", "failed")


def test_requests_share_a_slow_lookup_and_do_not_wait_for_its_end(waf, site, dns):
    dns.add("192.0.2.20", "msnbot-20.search.msn.com")
    gate = dns.gates[reverse("192.0.2.20")] = threading.Event()
    before = lookups(waf, "verified")
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        assert set(pool.map(lambda _: crawl(site, "192.0.2.20", BINGBOT).status, range(8))) == {403}
    gate.set()
    assert eventually(lambda: labels(crawl(site, "192.0.2.20", BINGBOT))) == {"verified", "category-search_engine"}
    assert lookups(waf, "verified") == before + 1


def test_only_a_claim_from_the_trusted_address_is_looked_up(waf, site, dns):
    dns.add("192.0.2.30", "crawl-30.googlebot.com")
    assert labels(crawl(site, "192.0.2.30", "Mozilla/5.0 Firefox/130.0")) == set()
    assert labels(crawl(site, "192.0.2.30", "curl/8.0")) == {"unverified"}
    assert crawl(waf.http_api(waf.web_acl()), "192.0.2.30").status == 200
    assert crawl(site, "192.0.2.30", node=1).status == 403
    assert crawl(site, "192.0.2.30, 10.0.0.1").status == 403
    assert reverse("192.0.2.30") not in dns.queries


def test_the_group_lists_the_labels(waf):
    group = boto3.client("wafv2", endpoint_url=waf.control.urls["http"]).describe_managed_rule_group(Scope="REGIONAL", **GROUP)
    names = [label["Name"].removeprefix(LABEL) for label in group["AvailableLabels"]]
    assert {"verified", "unverified", "name:bingbot", "organization:microsoft", "category:seo"} <= set(names)
    assert len(names) == len(set(names))
