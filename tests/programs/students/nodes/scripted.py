"""node-1 always leads, and the other nodes redirect to it. The words in its arguments say what goes wrong for the key `basket`.

METHOD STATUS [TIMES]: the first TIMES requests with this method, or all, get this status and the body {"success": false}.
hides:                 a read misses an empty value.
hangs-up:              a delete takes effect, but gets no response.
"""

import json
import os
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

NODE, data, wrong = os.environ["NODE_ID"], {}, []
METHOD, STATUS, TIMES = (sys.argv[1:] + [None] * 3)[:3]


class Handler(BaseHTTPRequestHandler):
    def answer(self, status, **body):
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def serve(self):
        key, body = self.path.split("?")[0][5:], self.rfile.read(int(self.headers["Content-Length"] or 0))
        if self.path == "/status":
            self.answer(200, nodeId=NODE, role="leader" if NODE == "node-1" else "follower", term=1, leaderId="node-1")
        elif NODE != "node-1":
            self.send_response_only(307)
            self.send_header("Location", os.environ["PEERS"].split(",")[0] + self.path)
            self.end_headers()
        elif (self.command, key) == (METHOD, "basket") and str(len(wrong)) != TIMES:
            wrong.append(key)
            self.answer(int(STATUS), success=False)
        elif self.command == "PUT":
            data[key] = json.loads(body)
            self.answer(200, success=True)
        elif key not in data or (METHOD == "hides" and not data[key]):
            self.answer(404, error="absent")
        elif (METHOD, self.command, key) == ("hangs-up", "DELETE", "basket"):
            del data[key]
        else:
            self.answer(200, value=data.pop(key) if self.command == "DELETE" else data[key])

    do_GET = do_PUT = do_DELETE = serve


ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
