"""The request and the API of each workload, and the evidence that its feature is in effect."""

import json
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from typing import Any
from urllib.parse import parse_qs

PATH = "/prod/orders"
# Stands for the backend's URL in a definition.
BACKEND = "BACKEND_URL"
CLIENT_HEADERS = {"User-Agent": "shop/2.1 (Linux; x86_64)", "Content-Type": "application/json"}
BROWSER_HEADERS = {
    "User-Agent": "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36",
    "Accept": "application/json, text/plain, */*",
    "Accept-Encoding": "gzip, deflate, br",
    "Accept-Language": "en-GB,en;q=0.9",
    "Cookie": "session=3f6a8b2e5c7041d93f6a8b2e5c7041d9; theme=dark; _ga=GA1.2.1234567890.1700000000",
    "Referer": "https://shop.example/search",
    "Sec-Fetch-Mode": "cors",
    "Sec-Fetch-Site": "same-site",
}
# Ordinary text has punctuation and SQL keywords too.
TITLES = ("Blue cotton shirt, size", "Salt and pepper mill", "Men's running shoes", "USB-C cable (2 m), no.", "Oak side table")


@dataclass(frozen=True)
class Request:
    target: str = PATH
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes = b""

    def with_headers(self, headers: dict[str, str]) -> "Request":
        return replace(self, headers=self.headers | headers)

    def encode(self) -> bytes:
        """A request with a body is a POST."""
        method = "POST" if self.body else "GET"
        length = {"Content-Length": str(len(self.body))} if self.body else {}
        headers = "".join(f"{name}: {value}\r\n" for name, value in (self.headers | length).items())
        return f"{method} {self.target} HTTP/1.1\r\n{headers}\r\n".encode() + self.body


def order(lines: int, **last_line: object) -> Request:
    """Returns a POST of about 80 bytes of JSON for each order line."""
    items: list[dict[str, object]] = [
        {"sku": f"SKU-{n:05}", "title": f"{TITLES[n % len(TITLES)]} {n % 1000:03}", "count": 1 + n % 9, "price": (995 + 50 * (n % 97)) / 100}
        for n in range(lines)
    ]
    items[-1] |= last_line
    body = json.dumps({"action": "order", "id": "o-1234567", "items": items}, separators=(",", ":"))
    return Request(headers=CLIENT_HEADERS, body=body.encode())


class Kind(Enum):
    """Selects the type of API, the peer and the client."""

    REST = auto()
    TLS = auto()
    JWT = auto()
    MESSAGES = auto()
    POSTS = auto()


@dataclass(frozen=True)
class Feature:
    title: str
    request: Request = Request()
    # The goal for the data node's CPU time per request, divided by the first peer's.
    target: float | None = None
    kind: Kind = Kind.REST
    peers: tuple[str, ...] = ("nginx",)
    # Fields of the REST API, its method and its stage, and the objects that they refer to.
    api: dict[str, Any] = field(default_factory=dict)
    method: dict[str, Any] = field(default_factory=dict)
    stage: dict[str, Any] = field(default_factory=dict)
    documents: tuple[tuple[str, dict[str, Any]], ...] = ()
    # Requests that the feature must reject, each with the status.
    rejected: tuple[tuple[Request, int], ...] = ()
    # Checks the request that the backend received. The arguments are the client's body, and the backend's head and body.
    is_forwarded: Callable[[bytes, bytes, bytes], bool] = lambda sent, head, body: body == sent
    # The order lines of the smaller body in a comparison with ten times as many.
    growth_lines: int | None = None

    @property
    def cached(self) -> bool:
        return "cacheClusterEnabled" in self.stage

    @property
    def logged(self) -> bool:
        return self.stage == LOGGED_STAGE


def managed_group(priority: int, name: str) -> dict[str, Any]:
    statement = {"ManagedRuleGroupStatement": {"VendorName": "AWS", "Name": f"AWSManagedRules{name}RuleSet"}}
    return {"Name": name, "Priority": priority, "OverrideAction": {"None": {}}, "Statement": statement}


def mapped_method(template: str, **integration: object) -> dict[str, Any]:
    mapping = {"httpMethod": "POST", "requestTemplates": {"application/json": template}, "integrationResponses": {"200": {"statusCode": "200"}}}
    return {"methodResponses": {"200": {"statusCode": "200"}}, "methodIntegration": mapping | integration}


def is_mapped(sent: bytes, head: bytes, body: bytes) -> bool:
    return json.loads(body) == [{"id": item["sku"], "quantity": item["count"]} for item in json.loads(sent)["items"]]


def is_queued(sent: bytes, head: bytes, body: bytes) -> bool:
    return b"/sqs/aws4_request" in head and parse_qs(body)[b"MessageBody"] == [sent]


def is_invocation(sent: bytes, head: bytes, body: bytes) -> bool:
    return b"/lambda/aws4_request" in head and json.loads(body)["body"] == (sent.decode() or None)


WEB_ACL = {"defaultAction": {"Allow": {}}, "rules": [managed_group(*each) for each in enumerate(("Common", "SQLi", "KnownBadInputs"))]}
GUARDED = Feature(
    "web ACL",
    peers=("nginx", "modsecurity"),
    stage={"webAclArn": "benchmark"},
    documents=(("WebAcl", WEB_ACL),),
    rejected=(
        (order(100, title="' OR 1=1 --"), 403),
        (order(100, title="<script>alert(1)</script>"), 403),
        (Request(f"{PATH}?q=%27%20OR%201%3D1%20--", BROWSER_HEADERS), 403),
    ),
)
LINE_SCHEMA = {
    "type": "object",
    "required": ["sku", "count", "price"],
    "additionalProperties": False,
    "properties": {
        "sku": {"type": "string", "pattern": "^SKU-[0-9]+$"},
        "title": {"type": "string", "maxLength": 200},
        "count": {"type": "integer", "minimum": 1},
        "price": {"type": "number", "minimum": 0},
    },
}
ORDER_SCHEMA = {"type": "object", "required": ["id", "items"], "properties": {"items": {"type": "array", "items": LINE_SCHEMA}}}
LOOP = """[#foreach($item in $input.path('$.items')){"id":"$item.sku","quantity":$item.count}#if($foreach.hasNext),#end#end]"""
SECRET_FILE = {"valueFrom": {"file": "secret"}}
ACCESS_KEY_ID = "AKIAIOSFODNN7EXAMPLE"
CREDENTIAL = ("Credential", {"accessKeyId": ACCESS_KEY_ID, "secretAccessKey": SECRET_FILE, "endpoints": {"*": BACKEND}})
FUNCTION_URI = "arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/arn:aws:lambda:us-east-1:000000000000:function:orders/invocations"
LOGGED_STAGE = {"methodSettings": {"*/*": {"loggingLevel": "INFO"}}}
CLOSING = Request(headers={"Connection": "close"})

FEATURES = {
    "plain": Feature("plain GET", target=0.95),
    "cache": Feature(
        "cache hit", stage={"cacheClusterEnabled": True, "methodSettings": {"*/*": {"cachingEnabled": True, "cacheTtlInSeconds": 3600}}}
    ),
    # The common rule group blocks bodies over 8 KB, so that is the larger body.
    "waf-post": replace(GUARDED, title="web ACL, POST of 8 KB", request=order(100), target=6, growth_lines=10),
    "waf-get": replace(
        GUARDED, title="web ACL, a browser's GET", request=Request(f"{PATH}?q=red+shoes&page=2&sort=price", BROWSER_HEADERS), target=1.6
    ),
    "validation": Feature(
        "validation of 100 KB",
        order(1250),
        target=4,
        api={
            "models": {"Order": {"contentType": "application/json", "schema": json.dumps(ORDER_SCHEMA)}},
            "requestValidators": {"body": {"validateRequestBody": True}},
        },
        method={"requestValidator": "body", "requestModels": {"application/json": "Order"}},
        rejected=((order(1250, count=0), 400),),
        growth_lines=1250,
    ),
    "template": Feature(
        "template that loops over 8 KB",
        order(100),
        target=3,
        method=mapped_method(LOOP, type="HTTP", uri=BACKEND + PATH),
        is_forwarded=is_mapped,
        growth_lines=100,
    ),
    "sqs": Feature(
        "SQS SendMessage, 1 KB",
        order(12),
        target=2.2,
        method=mapped_method(
            "Action=SendMessage&MessageBody=$util.urlEncode($input.body)",
            type="AWS",
            uri="arn:aws:apigateway:us-east-1:sqs:path/000000000000/orders",
            credentials="arn:aws:iam::000000000000:role/benchmark",
            requestParameters={"integration.request.header.Content-Type": "'application/x-www-form-urlencoded'"},
        ),
        documents=(CREDENTIAL,),
        is_forwarded=is_queued,
        growth_lines=100,
    ),
    "lambda": Feature(
        "function on Lambda, a browser's GET",
        Request(f"{PATH}?page=2", BROWSER_HEADERS),
        target=2.2,
        method={"methodIntegration": {"type": "AWS_PROXY", "httpMethod": "POST", "uri": FUNCTION_URI}},
        stage={"lambdaCredential": "benchmark"},
        documents=(CREDENTIAL,),
        is_forwarded=is_invocation,
        growth_lines=100,
    ),
    "execution-log": Feature("execution log at INFO", target=1.9, stage=LOGGED_STAGE, growth_lines=100),
    "execution-log-credentials": Feature(
        "execution log at INFO, with a token and cookies to hide",
        Request(headers=BROWSER_HEADERS | {"Authorization": "Bearer " + "".join(f"{n:x}" for n in range(300))}),
        target=1.9,
        stage=LOGGED_STAGE,
    ),
    "connection": Feature("a new connection for each request", CLOSING, target=1.4),
    "tls-handshake": Feature("a full TLS 1.3 handshake for each request", CLOSING, target=2, kind=Kind.TLS),
    "jwt": Feature("JWT authorizer, 10,000 RS256 tokens", target=2, kind=Kind.JWT, peers=("haproxy",)),
    # nginx has no counterpart of these two, so it proxies the same 1 KB as a POST.
    "websocket": Feature("WebSocket message to an HTTP backend, with a response", order(12), target=2, kind=Kind.MESSAGES, growth_lines=36),
    "connections-post": Feature("signed @connections post, 1 KB", order(12), target=2, kind=Kind.POSTS, growth_lines=36),
}
