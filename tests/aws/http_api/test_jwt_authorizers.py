"""JWT authorizers of HTTP and REST APIs. The issuers serve HTTPS on loopback, and the cluster trusts their certificate."""

import base64
import json
import shutil
import ssl
import subprocess
import threading
import time
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from harness import ACCOUNT, REGION, archive, error_of, eventually, start_cluster
from http_api_support import HttpApi, echo_backend
from lambda_support import create_function, unique, uri
from routing import add_method, patches

jwk, jws = pytest.importorskip("joserfc.jwk"), pytest.importorskip("joserfc.jws")

HANDLER = "exports.handler = async (event) => ({ statusCode: 200, body: JSON.stringify(event.requestContext.authorizer) })"
KEYS = {
    "rsa": jwk.RSAKey.generate_key(2048),
    "pinned": jwk.RSAKey.generate_key(2048),
    "p256": jwk.ECKey.generate_key("P-256"),
    "p384": jwk.ECKey.generate_key("P-384"),
}
# Members that replace those of the issuers' documents, by path.
OVERRIDES = {}
# `POST /rotate` replaces the signing key and withdraws the previous one.
OIDC_PROVIDER = """
const { generateKeyPairSync, randomUUID } = require('node:crypto')
const { readFileSync } = require('node:fs')
const api = { scope: 'read write', accessTokenFormat: 'jwt', jwt: { sign: { alg: 'RS256' } } }
import(require('node:url').pathToFileURL(require.resolve('oidc-provider'))).then(({ default: Provider }) => {
  const issuer = () => `https://127.0.0.1:${server.address().port}`
  const provider = () => {
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
    return new Provider(issuer(), {
      jwks: { keys: [{ ...privateKey.export({ format: 'jwk' }), kid: randomUUID(), use: 'sig', alg: 'RS256' }] },
      clients: [{ client_id: 'shop', client_secret: 'secret', grant_types: ['client_credentials'], redirect_uris: [], response_types: [] }],
      features: {
        clientCredentials: { enabled: true },
        devInteractions: { enabled: false },
        resourceIndicators: { enabled: true, defaultResource: () => 'urn:orders', getResourceServerInfo: () => api },
      },
    }).callback()
  }
  let serve
  const server = require('node:https').createServer({ cert: readFileSync('cert.pem'), key: readFileSync('key.pem') }, (request, response) => {
    if (request.url !== '/rotate') return serve(request, response)
    serve = provider()
    response.end()
  })
  server.listen(0, '127.0.0.1', () => {
    console.log(issuer())
    serve = provider()
  })
})
"""


class Discovery(BaseHTTPRequestHandler):
    """Serves an issuer at every path. The issuer `/down` responds with 503."""

    def do_GET(self):
        name = self.server.url + self.path.removesuffix("/.well-known/openid-configuration")
        keys = [{**key.as_dict(private=False), "kid": kid} for kid, key in KEYS.items()]
        keys[1]["alg"] = "RS256"
        document = {"keys": keys} if self.path == "/keys" else {"issuer": name, "jwks_uri": f"{self.server.url}/keys"}
        document |= OVERRIDES.get(self.path, {})
        content = json.dumps(document).encode()
        self.send_response(503 if self.path.startswith("/down") else 200)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_):
        pass


@pytest.fixture(scope="module")
def certificates(tmp_path_factory):
    directory = tmp_path_factory.mktemp("issuer")
    command = (
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem -days 1 "
        "-subj /CN=issuer -addext subjectAltName=IP:127.0.0.1"
    )
    subprocess.run(command.split(), cwd=directory, check=True, capture_output=True)
    return directory


@pytest.fixture(scope="module")
def cluster(certificates):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("SSL_CERT_FILE", str(certificates / "cert.pem"))
        with start_cluster(certificates / "dev.log", "--control-nodes", "1", "--data-nodes", "1") as running:
            yield running


@pytest.fixture(scope="module")
def issuer(certificates):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificates / "cert.pem", certificates / "key.pem")
    with ThreadingHTTPServer(("127.0.0.1", 0), Discovery) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        server.url = f"https://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server.url
        server.shutdown()


@pytest.fixture(scope="module")
def token(issuer):
    """Signs a token. A claim whose value is None is omitted, and those in `nulls` are null."""

    def sign(alg="RS256", kid="rsa", key=None, nulls=(), **changes):
        claims = {"iss": issuer, "aud": "shop", "sub": "ann", "exp": int(time.time()) + 600, **changes}
        payload = json.dumps({name: value for name, value in claims.items() if value is not None} | dict.fromkeys(nulls))
        return jws.serialize_compact({"alg": alg, "kid": kid}, payload, key or KEYS[kid], algorithms=[alg])

    return sign


@pytest.fixture(scope="module")
def function(cluster):
    return create_function(cluster.client("lambda"), Code={"ZipFile": archive({"index.js": HANDLER})})["FunctionArn"]


def protection(api, issuer, source="$request.header.Authorization", audience="shop"):
    """Creates a JWT authorizer, and returns the members of a route that uses it."""
    settings = {"IdentitySource": [source], "JwtConfiguration": {"Issuer": issuer, "Audience": ["other", audience]}}
    created = api.client.create_authorizer(ApiId=api.id, Name=unique("jwt"), AuthorizerType="JWT", **settings)
    return {"AuthorizationType": "JWT", "AuthorizerId": created["AuthorizerId"]}


@pytest.fixture(scope="module")
def api(cluster, issuer, function):
    api = HttpApi(cluster)
    route = protection(api, issuer)
    scoped = {**route, "AuthorizationScopes": ["read", "admin"]}
    api.function("GET /me", function, route=route)
    api.function("GET /orders", function, route=scoped)
    api.function("GET /v1", function, "1.0", route=scoped)
    api.function("GET /query", function, route=protection(api, issuer, "$request.querystring.token"))
    api.function("GET /down", function, route=protection(api, f"{issuer}/down"))
    cluster.client("logs").create_log_group(logGroupName=api.id)
    log = {
        "DestinationArn": f"arn:aws:logs:{REGION}:{ACCOUNT}:log-group:{api.id}",
        "Format": "$context.requestId|$context.authorizer.claims.sub|$context.authorizer.error",
    }
    with echo_backend() as echo:
        headers = {"overwrite:header.user": "$context.authorizer.claims.sub $context.authorizer.scopes"}
        api.proxy("GET /proxy", echo, route=route, RequestParameters=headers)
        yield api.deploy(AccessLogSettings=log)


def test_functions_receive_the_claims_as_strings_and_the_scopes(api, issuer, token):
    expires = int(time.time()) + 600
    signed = token(exp=expires, groups=["a", "b"], realm={"roles": ["x"]}, verified=True, scope="read write")
    claims = {"iss": issuer, "aud": "shop", "sub": "ann", "exp": str(expires), "scope": "read write"}
    claims.update(groups="[a b]", realm="map[roles:[x]]", verified="true")
    assert api.call("/me", Authorization=signed).json() == {"jwt": {"claims": claims, "scopes": None}}
    scoped = {"claims": claims, "scopes": ["read", "write"]}
    assert api.call("/orders", Authorization=f"Bearer {signed}").json() == {"jwt": scoped}
    assert api.call("/v1", Authorization=f"bearer {signed}").json() == scoped
    assert api.call("/proxy", Authorization=signed, user="bob").json()["headers"]["user"] == ["ann read write"]


def test_equal_subjects_of_two_issuers_are_two_callers(cluster, issuer, token):
    api, plan, issuers = HttpApi(cluster), unique("plan"), {"/a": issuer, "/b": f"{issuer}/second"}
    with echo_backend() as echo:
        headers = {"overwrite:header.caller": "$context.callerPlan.caller"}
        for path, url in issuers.items():
            api.proxy(f"GET {path}", echo, route=protection(api, url), RequestParameters=headers)
        api.deploy()
        cluster.cli("plan", "create", plan, "--rate", "1/h", "--quota", "5/month", "--per", "claim:sub")
        cluster.cli("plan", "attach", plan, api.id, "$default")
        api.settle()
        for path, url in issuers.items():
            assert api.call(path, Authorization=token(iss=url, sub="=ann")).json()["headers"]["caller"] == ["=ann"]
            assert api.call(path, Authorization=token(iss=url, sub="=ann", jti="2")).status == 429
    assert {line["callerSource"] for line in cluster.cli("usage", "get", plan)["items"]} == set(issuers.values())
    assert "several callers" in cluster.run("usage", "get", plan, "--key", "=ann").stderr
    assert cluster.run("usage", "export", "--plan", plan, "--format", "csv").stdout.count(",'=ann,") == 2
    header, *rows = cluster.run("usage", "export", "--plan", plan, "--format", "csv-callers").stdout.splitlines()
    assert header.endswith(",left,callerSource")
    assert {row.rpartition(",")[2] for row in rows} == set(issuers.values())


def test_a_null_claim_is_omitted_and_half_an_emoji_is_replaced(api, token):
    assert "org" not in api.call("/me", Authorization=token(nulls=["org"])).json()["jwt"]["claims"]
    assert api.call("/me", Authorization=token(nickname="Ann \ud83d")).json()["jwt"]["claims"]["nickname"] == "Ann \ufffd"


def test_claims_with_a_colon_reach_mappings_and_the_access_log(cluster, issuer, token):
    api, logs = HttpApi(cluster), cluster.client("logs")
    claims = "context.authorizer.claims"
    text = f"${claims}.custom:tenant ${{{claims}.https://shop.test/org}} ${claims}.sub:read"
    logs.create_log_group(logGroupName=api.id)
    log = {"DestinationArn": f"arn:aws:logs:{REGION}:{ACCOUNT}:log-group:{api.id}", "Format": f"$context.requestId {text}"}
    with echo_backend() as echo:
        api.proxy("GET /", echo, route=protection(api, issuer), RequestParameters={"overwrite:header.x-tenant": text})
        signed = token(**{"custom:tenant": "t42", "https://shop.test/org": "o1"})
        response = api.deploy(AccessLogSettings=log).call("/", Authorization=signed)
    assert response.json()["headers"]["x-tenant"] == ["t42 o1 ann:read"]

    def check():
        events = logs.filter_log_events(logGroupName=api.id)["events"]
        assert [event["message"].split(" ", 1)[1] for event in events] == ["t42 o1 ann:read"]

    eventually(check)


def test_accepted_tokens(api, token):
    for changes in [{"alg": "RS384"}, {"alg": "RS512"}, {"aud": ["x", "shop"]}, {"aud": None, "client_id": "shop"}]:
        assert api.call("/me", Authorization=token(**changes)).status == 200, changes
    assert api.call(f"/query?token={token()}").status == 200


def test_rejected_tokens_get_a_challenge(api, issuer, token):
    later = int(time.time()) + 3600
    unsigned = base64.urlsafe_b64encode(b'{"alg":"none"}').decode().rstrip("=") + f".{token().split('.')[1]}."
    for sent, description in [
        ("opaque", "token contains an invalid number of segments"),
        ("a.b.c", "the token is malformed"),
        (unsigned, "the token's signing algorithm is not accepted"),
        (token("HS256", key=jwk.OctKey.generate_key(256)), "the token's signing algorithm is not accepted"),
        (token("ES256", "p256"), "the token's signing algorithm is not accepted"),
        (token(iss=f"{issuer}/"), "the token does not have a valid issuer"),
        (token(kid="unknown", key=KEYS["rsa"]), "the issuer has no key that matches the token's kid"),
        (token(key=KEYS["pinned"]), "the token does not have a valid signature"),
        (token("RS512", "pinned"), "the token does not have a valid signature"),
        (token(aud="x", client_id="shop"), "the token does not have a valid audience"),
        (token(aud=None), "the token does not have a valid audience"),
        (token(exp=1), "the token has expired"),
        (token(exp=None), "the token does not have a valid exp claim"),
        (token(nbf=later), "the token does not have a valid nbf claim"),
        (token(iat=later), "the token does not have a valid iat claim"),
    ]:
        response = api.call("/me", Authorization=sent)
        assert (response.status, response.body) == (401, b'{"message":"Unauthorized"}'), description
        expected = f'Bearer scope="" error="invalid_token" error_description="{description}"'
        assert response.headers["www-authenticate"] == expected
    for response in (api.call("/me"), api.call("/query", Authorization=token())):
        assert (response.status, response.headers["www-authenticate"]) == (401, "Bearer")


def test_one_scope_suffices_and_a_cached_token_is_checked_for_each_route(api, token):
    for changes in [{"scope": "x admin"}, {"scp": ["x", "read"]}, {"scp": "x read"}]:
        assert api.call("/orders", Authorization=token(**changes)).status == 200, changes
    for signed in (token(), token(scope="reader x,read")):
        assert api.call("/me", Authorization=signed).status == 200
        response = api.call("/orders", Authorization=signed)
        assert (response.status, response.body) == (403, b'{"message":"Forbidden"}')
        expected = 'Bearer scope="read admin" error="insufficient_scope" error_description="expected scopes: [read admin]"'
        assert response.headers["www-authenticate"] == expected


def test_the_access_log_has_the_claims_or_the_error(cluster, api, issuer, token):
    down = api.call("/down", Authorization=token(iss=f"{issuer}/down"))
    assert (down.status, down.body) == (500, b'{"message":"Internal Server Error"}')
    responses = [api.call("/me", Authorization=token()), api.call("/me", Authorization=token(exp=1)), down]
    fetch = f"-|the signing keys of issuer {issuer}/down cannot be fetched: it responded with status 503"

    def check():
        events = cluster.client("logs").filter_log_events(logGroupName=api.id)["events"]
        lines = dict(event["message"].split("|", 1) for event in events)
        found = [lines.get(response.headers["apigw-requestid"]) for response in responses]
        assert found == ["ann|-", "-|the token has expired", fetch]

    eventually(check)


@pytest.fixture(scope="module")
def rest(cluster, issuer, function):
    """A deployed REST API with two issuers. Returns the client and the arguments that name the authorizer."""
    client = cluster.client("apigateway")
    api = client.create_rest_api(name="jwt")
    rules = [
        {"claimName": "tenant", "format": "SINGLE_STRING", "required": True},
        {"claimName": "tier", "format": "SINGLE_STRING", "expectedValues": ["gold"]},
    ]
    issuers = [{"issuer": issuer, "audiences": ["shop"]}, {"issuer": f"{issuer}/b", "audiences": ["b"], "additionalClaims": rules}]
    configuration = {"issuers": issuers, "defaultAlgorithms": ["RS256", "ES256", "ES384"]}
    settings = {"type": "JWT", "identitySource": "method.request.header.Token", "jwtConfiguration": configuration}
    authorizer = client.create_authorizer(restApiId=api["id"], name="jwt", **settings)["id"]
    for path, scopes in [("/me", []), ("/orders", ["read"])]:
        method = add_method(client, api, path, authorizationType="JWT", authorizerId=authorizer, authorizationScopes=scopes)
        client.put_integration(**method, type="AWS_PROXY", integrationHttpMethod="POST", uri=uri(function))
    client.create_deployment(restApiId=api["id"], stageName="prod")
    HttpApi(cluster).settle()
    return client, {"restApiId": api["id"], "authorizerId": authorizer}


def test_a_rest_api_enforces_algorithms_issuers_claims_and_scopes(cluster, rest, issuer, token):
    second = {"iss": f"{issuer}/b", "aud": "b"}
    for path, signed, status in [
        ("/me", token(), 200),
        ("/me", token("ES256", "p256"), 200),
        ("/me", token("ES384", "p384"), 200),
        ("/me", token("ES256", "p256", jwk.ECKey.generate_key("P-256")), 401),
        ("/me", token("RS384"), 401),
        ("/me", token(aud="b"), 401),
        ("/me", token(**second, tenant="a"), 200),
        ("/me", token(**second, tenant="a", tier="gold"), 200),
        ("/me", token(**second), 401),
        ("/me", token(**second, tenant=["a"]), 401),
        ("/me", token(**second, tenant="a", tier="Gold"), 401),
        ("/orders", token(scope="read"), 200),
        ("/orders", token(scope="write"), 403),
    ]:
        response = cluster.invoke(rest[1]["restApiId"], f"/prod{path}", headers={"Token": signed})
        assert (response.status, "www-authenticate" in response.headers) == (status, status != 200), signed
        assert status != 200 or response.json()["claims"]["sub"] == "ann"


def test_test_invoke_authorizer_returns_the_claims(rest, token):
    client, key = rest
    result = client.test_invoke_authorizer(**key, headers={"Token": token()})
    assert (result["clientStatus"], result["claims"]["sub"]) == (0, "ann")
    result = client.test_invoke_authorizer(**key, headers={"Token": token(exp=1)})
    assert result["clientStatus"] == 401 and "the token has expired" in result["log"]


def test_settings_that_cannot_be_enforced_are_not_deployed(rest, issuer):
    client, key = rest
    configuration = {"issuers": [{"issuer": issuer, "audiences": ["shop"]}], "defaultAlgorithms": ["ES512"]}
    changes = [("replace", "/jwtConfiguration", json.dumps(configuration)), ("replace", "/identityValidationExpression", "a")]
    for change, reason in zip(changes, ["cannot verify ES512", "does not apply identityValidationExpression"], strict=True):
        client.update_authorizer(**key, **patches(change))
        status, _, message = error_of(client.create_deployment, restApiId=key["restApiId"], stageName="prod")
        assert status == 400 and reason in message


@pytest.fixture
def provider(certificates):
    """Runs the npm package `oidc-provider`, and returns its URL."""
    resolve = ["node", "-e", "require.resolve('oidc-provider')"]
    if not shutil.which("node") or subprocess.run(resolve, capture_output=True, check=False).returncode:
        pytest.skip("needs oidc-provider")
    with subprocess.Popen(["node", "-e", OIDC_PROVIDER], cwd=certificates, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield next(line for line in process.stdout if line.startswith("https://")).strip()
        finally:
            process.terminate()


@pytest.mark.slow
def test_a_real_provider_rotates_its_key(cluster, certificates, provider, function):
    context = ssl.create_default_context(cafile=certificates / "cert.pem")

    def post(path, form=""):
        headers = {"Authorization": "Basic " + base64.b64encode(b"shop:secret").decode()}
        with urllib.request.urlopen(urllib.request.Request(provider + path, form.encode(), headers), context=context) as response:
            return response.read()

    def issue(scope):
        return "Bearer " + json.loads(post("/token", f"grant_type=client_credentials&scope={scope}"))["access_token"]

    def expect(signed, status):
        assert api.call("/orders", Authorization=signed).status == status

    api = HttpApi(cluster)
    api.function("GET /orders", function, route={**protection(api, provider, audience="urn:orders"), "AuthorizationScopes": ["read"]})
    api.deploy()
    first = issue("read")
    assert api.call("/orders", Authorization=first).json()["jwt"]["claims"]["client_id"] == "shop"
    expect(issue("write"), 403)
    post("/rotate")
    second = issue("read")
    eventually(lambda: expect(second, 200))
    eventually(lambda: expect(first, 401))


@pytest.fixture
def status_with_keys_at(cluster, issuer, function, token):
    """Returns the status for a valid token of a new issuer with this `jwks_uri`."""

    def status(jwks_uri):
        path, api = f"/{unique('issuer')}", HttpApi(cluster)
        OVERRIDES[f"{path}/.well-known/openid-configuration"] = {"jwks_uri": jwks_uri}
        api.function("GET /me", function, route=protection(api, issuer + path))
        api.client.create_stage(ApiId=api.id, StageName="keys", AutoDeploy=True)

        def is_deployed():
            assert cluster.invoke(api.id, "/keys/me").status == 401

        eventually(is_deployed)
        return cluster.invoke(api.id, "/keys/me", headers={"Authorization": token(iss=issuer + path)}).status

    return status


def test_malformed_entries_do_not_disable_a_key_set(issuer, status_with_keys_at):
    key = {**KEYS["rsa"].as_dict(private=False), "kid": "rsa"}
    malformed = [{"kid": "x"}, {"kty": "oct", "kid": 7}, None, "text", [], key | {"n": 5}, key | {"use": ["sig"]}]
    OVERRIDES["/malformed"] = {"keys": [*malformed * 15, key]}
    OVERRIDES["/padded"] = {"keys": [key | {"n": key["n"].replace("-", "+").replace("_", "/") + "=="}]}
    assert [status_with_keys_at(issuer + path) for path in ("/malformed", "/padded")] == [200, 200]


def test_an_https_issuer_cannot_publish_its_keys_over_http(status_with_keys_at):
    with ThreadingHTTPServer(("127.0.0.1", 0), Discovery) as server:
        server.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        status = status_with_keys_at(f"{server.url}/keys")
        server.shutdown()
    assert status == 500
