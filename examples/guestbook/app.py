"""A guest book. POST adds a guest to PostgreSQL, and GET lists the guests and counts the visits in Redis."""

import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pg8000.native
import redis

GREETING = "Hello"


def sql(statement: str, **values: str) -> Any:
    with pg8000.native.Connection("postgres", host="db", password=os.environ["DB_PASSWORD"]) as db:
        return db.run(statement, **values)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        name = self.rfile.read(int(self.headers["Content-Length"])).decode()
        sql("INSERT INTO guests VALUES (:name)", name=name)
        self.do_GET()

    def do_GET(self) -> None:
        guests = ", ".join(name for (name,) in sql("SELECT name FROM guests ORDER BY name"))
        visits = redis.Redis("redis").incr("visits")
        self.send_response(200)
        self.send_header("Content-Type", "text/plain; charset=utf-8")
        self.end_headers()
        self.wfile.write(f"{GREETING}, {guests or 'stranger'}! This is visit {visits}.\n".encode())


sql("CREATE TABLE IF NOT EXISTS guests (name text)")
ThreadingHTTPServer(("", 8000), Handler).serve_forever()
