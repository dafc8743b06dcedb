"""Serves moto on the loopback port MOTO_PORT, and rejects the requests that break a rule of `aws_rules`."""

import io
import os

import aws_rules
import strict_sqs
from moto.moto_server import werkzeug_app
from werkzeug import Request, Response
from werkzeug.serving import run_simple

MOTO = werkzeug_app.DomainDispatcherApplication(werkzeug_app.create_backend_app)


def application(environ, start_response):
    request = Request(environ)
    body = request.get_data()
    environ["wsgi.input"] = io.BytesIO(body)
    # The tests' own clients only prepare and inspect the service.
    is_checked = not request.headers.get("User-Agent", "").startswith("Boto")
    if is_checked and (rejection := aws_rules.check(request.method, environ["RAW_URI"], request.headers, body)):
        return Response(rejection.body(request.headers), rejection.status)(environ, start_response)
    return MOTO(environ, start_response)


if __name__ == "__main__":
    strict_sqs.install()
    run_simple("127.0.0.1", int(os.environ["MOTO_PORT"]), application, threaded=True, request_handler=werkzeug_app.MotoRequestHandler)
