"""Sluice's calls to outside services follow those services' rules, and the proxy settings of its nodes."""

import base64
import contextlib
import hashlib
import http.client
import io
import socketserver
import ssl
import threading
import urllib.parse

import aws_rules
import pytest
from harness import ACCOUNT, error_of, start_cluster
from signing_upstream import KEY, start_upstream
from streaming_support import Api
from tls_support import Identity

MD5 = base64.b64encode(hashlib.md5(b"hello").digest()).decode()


def use_endpoints(cluster, directory, *endpoints):
    (directory / "secret").write_text(KEY.secret_key)
    key = ("--access-key-id", KEY.access_key, "--secret-access-key-file", directory / "secret")
    cluster.cli("credential", "create", "outside", *key, *(f"--endpoint={endpoint}" for endpoint in endpoints))
    cluster.cli("account", "set", "--default-credential", "outside", "--relay-services", "s3,ssm,sqs")


@pytest.mark.parametrize(
    ("service", "line", "headers", "body", "code"),
    [
        ("s3", "PUT /b/k", "Content-Length: 5", "hello", None),
        ("s3", "PUT /b/k", f"Content-MD5: {MD5}", "hello", "AccessDenied"),
        ("s3", "PUT /b/k", "Transfer-Encoding: chunked", "hello", "NotImplemented"),
        ("s3", "PUT /b/k?partNumber=10001", "Content-Length: 5", "hello", "InvalidArgument"),
        ("s3", "POST /b?delete", "Content-Length: 9", "<Delete/>", "InvalidRequest"),
        ("ssm", "POST /", "X-Amz-Target: AmazonSSM.GetParameters", f'{{"Names": {list(range(11))}}}', "ValidationException"),
        ("sts", "POST /", "Accept: */*", "Action=AssumeRole&RoleSessionName=sluice", "ValidationError"),
        ("cloudformation", "POST /", "Accept: */*", "Action=CreateStack&StackName=a&TemplateBody=" + "x" * 51_200, None),
        ("cloudformation", "POST /", "Accept: */*", "Action=CreateStack&StackName=a&TemplateBody=" + urllib.parse.quote("é") * 25_601, "ValidationError"),
    ],
    ids=lambda value: str(value)[:20],
)
def test_the_stand_ins_reject_what_aws_rejects(service, line, headers, body, code):
    headers += f"\nAuthorization: A/{service}/aws4_request, SignedHeaders=host, Signature=0\nX-Amz-Content-SHA256: UNSIGNED-PAYLOAD\n\n"
    rejection = aws_rules.check(*line.split(), http.client.parse_headers(io.BytesIO(headers.encode())), body.encode())
    assert (rejection and rejection.code) == code


def test_content_md5_is_signed_in_relayed_calls_and_integrations(tmp_path):
    with start_upstream() as upstream, start_cluster(tmp_path / "dev.log") as cluster:
        use_endpoints(cluster, tmp_path, upstream.url)
        cluster.client("s3").put_object(Bucket="bucket", Key="relayed", Body=b"hello", ContentMD5=MD5)
        integration = {
            "type": "AWS",
            "httpMethod": "PUT",
            "uri": "arn:aws:apigateway:us-east-1:s3:path/bucket/integrated",
            "credentials": f"arn:aws:iam::{ACCOUNT}:role/outside",
            "requestParameters": {"integration.request.header.Content-MD5": f"'{MD5}'"},
            "requestTemplates": {"application/json": "hello"},
            "integrationResponses": {"200": {"statusCode": "200", "selectionPattern": "200"}},
        }
        api = Api.rest(cluster, {"/": integration}, method={"methodResponses": {"200": {"statusCode": "200"}}})
        assert cluster.invoke(api.id, f"/{api.stage}/").status == 200
        assert [(one.path, one.headers["Content-MD5"]) for one in upstream.requests] == [("/bucket/relayed", MD5), ("/bucket/integrated", MD5)]


class Proxy(socketserver.StreamRequestHandler):
    """Records each CONNECT request, and then acts as the service at the other end of the tunnel."""

    def handle(self):
        line, headers = self.rfile.readline().decode(), http.client.parse_headers(self.rfile)
        self.server.tunnels.append((line.split()[1], headers["Proxy-Authorization"]))
        self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
        with self.server.tls.wrap_socket(self.request, server_side=True) as tunnel, tunnel.makefile("rb") as reader:
            reader.readline()
            reader.read(int(http.client.parse_headers(reader)["Content-Length"]))
            body = b'{"Parameter": {"Value": "tunnelled"}}'
            tunnel.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


def test_https_calls_use_the_proxy_unless_their_host_is_listed(tmp_path):
    authority = Identity(tmp_path, "authority", is_ca=True)
    service = authority.issue("ssm.localhost")
    with contextlib.ExitStack() as stack:
        proxy = stack.enter_context(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Proxy))
        proxy.tunnels, proxy.tls = [], ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        proxy.tls.load_cert_chain(service.file, service.key_file)
        threading.Thread(target=proxy.serve_forever, args=(0.01,), daemon=True).start()
        stack.callback(proxy.shutdown)
        upstream = stack.enter_context(start_upstream())
        env = {"https_proxy": "", "no_proxy": "", "NO_PROXY": "localhost.example,127.0.0.1", "SSL_CERT_FILE": str(authority.file)}
        env["HTTPS_PROXY"] = f"http://ann:p%40ss@127.0.0.1:{proxy.server_address[1]}"
        cluster = stack.enter_context(start_cluster(tmp_path / "dev.log", env=env))
        plain = f"http://localhost:{upstream.server_port}"
        use_endpoints(cluster, tmp_path, "ssm=https://ssm.localhost:1", "sqs=https://127.0.0.1:1", plain)
        assert cluster.client("ssm").get_parameter(Name="a")["Parameter"]["Value"] == "tunnelled"
        assert error_of(cluster.client("sqs").list_queues)[0] == 503
        cluster.client("s3").delete_object(Bucket="bucket", Key="direct")
        assert proxy.tunnels == [("ssm.localhost:1", "Basic " + base64.b64encode(b"ann:p@ss").decode())]
