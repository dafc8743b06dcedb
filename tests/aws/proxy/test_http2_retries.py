"""Requests that an HTTP/2 backend has not processed are retried, and no others."""

import collections
import contextlib
import json
import subprocess
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection

import pytest
from streaming_support import MIB, Api

# /ACTION/COUNT fails the first COUNT requests for its URL. /seen returns the number of requests for each URL.
BACKEND = """
const http2 = require('node:http2')
const [requestsMax, maxConcurrentStreams] = process.argv.slice(1).map(Number)
const server = http2.createServer({ settings: { maxConcurrentStreams } }), seen = {}
server.on('session', (session) => {
  let requests = 0
  session.on('error', () => {}).on('stream', (stream, { ':path': path }) => {
    const [, action, count] = path.split('/'), chunks = []
    const failure = (seen[path] = (seen[path] ?? 0) + 1) <= Number(count) && action
    const refuse = () => stream.close(http2.constants.NGHTTP2_REFUSED_STREAM)
    stream.on('error', () => {})
    if (++requests === requestsMax) session.goaway(0, stream.id)
    if (failure === 'refuse-early') return refuse()
    stream.on('trailers', ({ checksum }) => { stream.checksum = checksum }).on('data', (chunk) => chunks.push(chunk))
    stream.on('end', () => {
      if (stream.closed) return
      if (failure === 'refuse-late') return refuse()
      if (failure === 'reset') return stream.close(http2.constants.NGHTTP2_INTERNAL_ERROR)
      if (failure === 'crash') return session.destroy(new Error())
      if (failure === 'quit') return session.destroy()
      stream.respond({ ':status': 200, checksum: stream.checksum })
      stream.end(action === 'seen' ? JSON.stringify(seen) : Buffer.concat(chunks))
    })
  })
})
server.listen(0, '127.0.0.1', () => console.log(server.address().port))
"""


@contextlib.contextmanager
def backend_api(cluster, requests_max=0, streams_max=128):
    with subprocess.Popen(["node", "-e", BACKEND, str(requests_max), str(streams_max)], stdout=subprocess.PIPE) as backend:
        try:
            uri = f"http://127.0.0.1:{int(backend.stdout.readline())}"
            yield Api.http(cluster, {"$default": {"integrationType": "HTTP_PROXY", "integrationUri": uri, "backendProtocol": "HTTP2"}})
        finally:
            backend.kill()


def payload(size):
    return json.dumps(list(range(size // 4))).encode()[:size]


@pytest.mark.parametrize(("requests_max", "streams_max"), [(10, 128), (3, 2), (1, 128)])
def test_no_request_is_lost_when_a_backend_ends_its_connections(cluster, requests_max, streams_max):
    with backend_api(cluster, requests_max, streams_max) as api, ThreadPoolExecutor(16) as pool:

        def call(number):
            body = payload(number * 50) if number % 2 else None
            response = cluster.invoke(api.id, f"/echo/0/{number}", "POST" if body else "GET", body)
            return response.status, response.body == (body or b"")

        assert collections.Counter(pool.map(call, range(400))) == {(200, True): 400}


def test_only_refused_streams_are_retried_within_the_limits(cluster):
    cases = [
        ("/refuse-early/1", 0, 200, 2),
        ("/refuse-early/2", 200_000, 200, 3),
        ("/refuse-late/3", 200_000, 200, 4),
        ("/refuse-late/9", 10, 503, 4),
        ("/refuse-late/1", MIB, 503, 1),
        ("/reset/1", 10, 503, 1),
        ("/crash/1", 10, 503, 1),
        ("/quit/1", 10, 503, 1),
    ]
    with backend_api(cluster) as api:
        for path, size, status, attempts in cases:
            response = cluster.invoke(api.id, path, "POST", payload(size))
            assert (response.status, api.get("/seen").json()[path]) == (status, attempts), path
            assert status != 200 or response.body == payload(size)
        with contextlib.closing(HTTPConnection(api.address, timeout=30)) as connection:
            headers = {"Host": api.host, "Transfer-Encoding": "chunked"}
            connection.request("POST", "/refuse-late/2", b"1\r\na\r\n2\r\nbc\r\n0\r\nchecksum: 7\r\n\r\n", headers)
            response = connection.getresponse()
            assert (response.read(), response.headers["checksum"]) == (b"abc", "7")
