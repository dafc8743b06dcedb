"""The application of `real_backends` for Uvicorn."""

import asyncio
from pathlib import Path

from starlette.applications import Starlette
from starlette.responses import Response, StreamingResponse
from starlette.routing import Mount, Route
from starlette.staticfiles import StaticFiles


async def echo(request):
    names = ("Content-Length", "Content-Encoding", "Transfer-Encoding", "Expect")
    seen = {f"X-{name}": request.headers.get(name, "") for name in names}
    return Response(await request.body(), headers={"X-Method": request.method, **seen})


async def hang(request):
    query = request.query_params

    async def wait_for_kill():
        Path(f"waiting-{query['id']}").touch()
        await asyncio.sleep(60)

    async def body():
        yield b"x" * int(query["sent"])
        await wait_for_kill()

    if "sent" not in query:
        await wait_for_kill()
    return StreamingResponse(body(), headers={"Content-Length": query["length"]} if "length" in query else {})


application = Starlette(
    routes=[
        Route("/echo", echo, methods=["GET", "POST", "PUT", "DELETE"]),
        Route("/early", lambda _: Response("too large", 413), methods=["POST"]),
        Route("/hang", hang),
        Mount("/", StaticFiles(directory=".")),
    ]
)
