"""Builds, signs and sends requests."""

import hashlib
import hmac
import json
import re
import time
import urllib.request
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from email.message import Message
from ssl import SSLContext
from typing import Any, Generic, TypeVar
from urllib.parse import quote, urlsplit

T = TypeVar("T")
Parameter = str | int | float | bool
QueryParameter = Parameter | Sequence[Parameter]
# A location, a name and a value.
Argument = tuple[str, str, QueryParameter | None]


@dataclass(frozen=True)
class AwsCredentials:
    """An access key for Signature Version 4. A temporary key needs `session_token`."""

    access_key_id: str
    secret_access_key: str = field(repr=False)
    region: str
    session_token: str | None = field(default=None, repr=False)


@dataclass(frozen=True)
class Response(Generic[T]):
    """`data` is the parsed body, or None if it is empty or not JSON. It is not validated against the model."""

    status: int
    headers: Message
    body: bytes
    data: T

    @property
    def text(self) -> str:
        """The body, decoded as UTF-8."""
        return self.body.decode(errors="replace")


class ApiError(Exception):
    """A response with a status outside 200 to 299."""

    def __init__(self, response: Response[Any], problem: str | None = None) -> None:
        super().__init__(response, problem)
        self.response, self.status, self.data = response, response.status, response.data

    def __str__(self) -> str:
        message = self.data.get("message") if isinstance(self.data, dict) else None
        return f"HTTP {self.status}: {self.args[1] or message or self.response.text[:200]}"


class BadRequestError(ApiError):
    """Status 400."""


class UnauthorizedError(ApiError):
    """Status 401."""


class ForbiddenError(ApiError):
    """Status 403."""


class NotFoundError(ApiError):
    """Status 404."""


class ConflictError(ApiError):
    """Status 409."""


class TooManyRequestsError(ApiError):
    """Status 429."""


class ServerError(ApiError):
    """Status 500 or above."""


class InvalidResponseError(ApiError):
    """A successful response whose body should be JSON, but is not."""


ERRORS = {400: BadRequestError, 401: UnauthorizedError, 403: ForbiddenError, 404: NotFoundError, 409: ConflictError, 429: TooManyRequestsError}


class NoRedirects(urllib.request.HTTPErrorProcessor):
    """Returns every response as it is. A redirect would send the credentials to another URL."""

    def http_response(self, request: urllib.request.Request, response: Any) -> Any:
        return response

    https_response = http_response


def to_text(value: QueryParameter) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


def expand_segment(segment: str, values: Mapping[str, str]) -> str:
    if not segment.startswith("{"):
        return segment
    is_greedy = segment.endswith("+}")
    name = segment[1 : -2 if is_greedy else -1]
    value = values.get(name, "")
    parts = value.split("/") if is_greedy else [value]
    # These values would address another operation.
    if not value or "." in parts or ".." in parts:
        raise ValueError(f'path parameter {name} must not be empty or have a "." or ".." segment, found "{value}"')
    return "/".join(quote(part, safe="") for part in parts)


def encode_body(body: Any, is_json: bool) -> tuple[bytes | None, str | None]:
    """Returns the bytes and the default media type."""
    if body is None:
        return None, None
    if isinstance(body, bytes | bytearray):
        return bytes(body), "application/octet-stream"
    if isinstance(body, str) and not is_json:
        return body.encode(), "text/plain; charset=utf-8"
    return json.dumps(body, allow_nan=False).encode(), "application/json"


def sign(aws: AwsCredentials, method: str, url: str, query: list[tuple[str, str]], headers: dict[str, str], body: bytes) -> None:
    """Adds the headers of Signature Version 4. `query` is encoded, and `url` does not include it."""
    target, now = urlsplit(url), time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    headers.setdefault("host", target.netloc)
    headers["x-amz-date"] = now
    if aws.session_token:
        headers["x-amz-security-token"] = aws.session_token
    names = sorted(name for name in headers if name in ("content-type", "host") or name.startswith("x-amz-"))
    canonical = [
        method,
        quote(re.sub("/+", "/", target.path)),
        "&".join(f"{name}={value}" for name, value in sorted(query)),
        "".join(f"{name}:{' '.join(headers[name].split())}\n" for name in names),
        ";".join(names),
        hashlib.sha256(body).hexdigest(),
    ]
    scope = [now[:8], aws.region, "execute-api", "aws4_request"]
    text = "\n".join(["AWS4-HMAC-SHA256", now, "/".join(scope), hashlib.sha256("\n".join(canonical).encode()).hexdigest()])
    key = f"AWS4{aws.secret_access_key}".encode()
    for part in [*scope, text]:
        key = hmac.digest(key, part.encode(), "sha256")
    credential = "/".join([aws.access_key_id, *scope])
    headers["authorization"] = f"AWS4-HMAC-SHA256 Credential={credential}, SignedHeaders={';'.join(names)}, Signature={key.hex()}"


def read_response(status: int, headers: Message, body: bytes, typed: bool) -> Response[Any]:
    is_success = 200 <= status < 300
    try:
        response: Response[Any] = Response(status, headers, body, json.loads(body) if body else None)
    except (ValueError, RecursionError) as error:
        response = Response(status, headers, body, None)
        if typed and is_success:
            raise InvalidResponseError(response, "the response body is not valid JSON") from error
    if not is_success:
        raise ERRORS.get(status, ServerError if status >= 500 else ApiError)(response)
    return response


@dataclass(repr=False)
class Connection:
    """The settings of a client."""

    base_url: str
    api_key: str | None
    token: str | Callable[[], str] | None
    aws: AwsCredentials | Callable[[], AwsCredentials] | None
    credentials: Mapping[str, str]
    headers: Mapping[str, str]
    timeout: float
    ssl_context: SSLContext | None

    def __post_init__(self) -> None:
        if urlsplit(self.base_url).scheme not in ("http", "https"):
            raise ValueError(f'base_url must start with http:// or https://, found "{self.base_url}"')
        self.opener = urllib.request.build_opener(NoRedirects, urllib.request.HTTPSHandler(context=self.ssl_context))

    def credential(self, kind: str) -> Argument:
        if kind == "apiKey":
            return "header", "x-api-key", self.api_key
        if kind == "token":
            token = self.token() if callable(self.token) else self.token
            return "header", "authorization", f"Bearer {token}" if token else None
        location, _, name = kind.partition(":")
        if location == "header":
            return location, name, {own.lower(): value for own, value in self.credentials.items()}.get(name.lower())
        return location, name, self.credentials.get(name)

    def send(
        self,
        method: str,
        path: str,
        *,
        accept: str,
        typed: bool,
        credentials: list[str],
        parameters: list[Argument],
        extra_headers: Mapping[str, str] | None,
        extra_query: Mapping[str, QueryParameter] | None,
        body: Any = None,
        is_json: bool = False,
        media_type: str | None = None,
    ) -> Response[Any]:
        content, default_type = encode_body(body, is_json)
        arguments: list[Argument] = [
            ("header", "accept", accept),
            ("header", "content-type", default_type and (media_type or default_type)),
            *(("header", name, value) for name, value in self.headers.items()),
            *(self.credential(kind) for kind in credentials if kind != "sigv4"),
            *parameters,
            *(("header", name, value) for name, value in (extra_headers or {}).items()),
            *(("query", name, value) for name, value in (extra_query or {}).items()),
        ]
        present = [(location, name, value) for location, name, value in arguments if value is not None]
        values = {name: to_text(value) for location, name, value in present if location == "path"}
        headers = {name.lower(): to_text(value) for location, name, value in present if location == "header"}
        query = [
            (quote(name, safe=""), quote(to_text(one), safe=""))
            for location, name, value in present
            if location == "query"
            for one in ([value] if isinstance(value, str | int | float) else value)
        ]
        url = self.base_url.rstrip("/") + "/".join(expand_segment(segment, values) for segment in path.split("/"))
        if self.aws and "sigv4" in credentials:
            sign(self.aws() if callable(self.aws) else self.aws, method, url, query, headers, content or b"")
        if query:
            url += "?" + "&".join(f"{name}={value}" for name, value in query)
        with self.opener.open(urllib.request.Request(url, content, headers, method=method), timeout=self.timeout) as response:
            return read_response(response.status, response.headers, response.read(), typed)
