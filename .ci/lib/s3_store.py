"""MinIO with the bucket `backups`, behind a proxy that adds TLS and faults."""

import base64
import contextlib
import hashlib
import hmac
import http.server
import os
import re
import ssl
import threading
import time
from typing import Any
from urllib.parse import quote

from lib.sandbox import Sandbox, request

KEY_ID, SECRET = "operator", "only/for+this-check"


class Store:
    def __init__(self, box: Sandbox) -> None:
        self.address = f"{box.host('store')}:9000"
        settings = {"ROOT_USER": KEY_ID, "ROOT_PASSWORD": SECRET, "UPDATE": "off", "BROWSER": "off", "CALLHOME_ENABLE": "off"}
        settings["KMS_SECRET_KEY"] = f"own-key:{base64.b64encode(os.urandom(32)).decode()}"
        command = f"minio server --quiet --address {self.address} objects".split()
        box.start("minio", command, **{f"MINIO_{name}": value for name, value in settings.items()})
        box.until("the bucket", lambda: self.ask("PUT")[0] in (200, 409))

        self.authority = box.certify("store")
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.authority, self.authority.with_suffix(".key"))
        server = http.server.ThreadingHTTPServer((box.host("store"), 9443), Proxy)
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        Proxy.target = self.address
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.endpoint = f"https://{box.host('store')}:9443"
        self.env = {"AWS_ENDPOINT_URL": self.endpoint, "AWS_ACCESS_KEY_ID": KEY_ID, "AWS_SECRET_ACCESS_KEY": SECRET}
        self.env["AWS_CA_BUNDLE"] = str(self.authority)

    def ask(self, method: str, key: str = "", query: str = "", body: bytes = b"") -> tuple[int, bytes, dict[str, str]]:
        """A request past the proxy. The query has to be sorted and encoded."""
        path, now = f"/backups/{quote(key)}", time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        headers = {"host": self.address, "x-amz-content-sha256": "UNSIGNED-PAYLOAD", "x-amz-date": now}
        scope, names = f"{now[:8]}/us-east-1/s3/aws4_request", ";".join(headers)
        canonical = "\n".join([method, path, query, *map(":".join, headers.items()), "", names, "UNSIGNED-PAYLOAD"])
        signature = f"AWS4{SECRET}".encode()
        for part in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"]:
            signature = hmac.digest(signature, part.encode(), "sha256")
        headers["authorization"] = f"AWS4-HMAC-SHA256 Credential={KEY_ID}/{scope},SignedHeaders={names},Signature={signature.hex()}"
        return request(self.address, f"{method} {path}?{query}", body, headers)

    def keys(self, prefix: str, listing: str = "list-type=2") -> list[str]:
        status, page, _ = self.ask("GET", query="&".join(sorted([listing, f"prefix={quote(prefix, safe='')}"])))
        assert status == 200, page
        return re.findall("<Key>(.*?)</Key>", page.decode())


class Proxy(http.server.BaseHTTPRequestHandler):
    target = ""
    # The faults of the next requests whose first line matches a pattern.
    faults: dict[str, list[str]] = {}

    def forward(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        fault = next((it.pop() for pattern, it in self.faults.items() if it and re.search(pattern, self.requestline)), "")
        if fault == "damaged":
            body = body[::-1]
        headers: dict[str, str] = {}
        if fault[:3].isdigit():
            status, answer = int(fault[:3]), f"<Error><Code>{fault[4:] or 'Injected'}</Code></Error>".encode()
        else:
            status, answer, headers = request(self.target, f"{self.command} {self.path}", body, dict(self.headers))
        if fault != "answer lost" and status:
            self.send_response_only(status)
            headers.pop("transfer-encoding", None)
            for name, value in ({"content-length": str(len(answer)), "connection": "close"} | headers).items():
                self.send_header(name, value)
            self.end_headers()
            # A listing reads only the header of a backup.
            with contextlib.suppress(OSError):
                self.wfile.write(answer[: len(answer) // 2] if fault == "cut" else answer)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = forward

    def log_message(self, format: str, *args: Any) -> None:
        pass
