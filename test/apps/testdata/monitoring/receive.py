"""A webhook and a mail server for alerts. A request to /NAME goes to the file hook-NAME, and all mail to the file mailed."""

import http.server
import socketserver
import ssl
import threading


class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        with open("hook-" + self.path[1:], "ab") as file:
            file.write(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(200)
        self.end_headers()


class Mail(socketserver.StreamRequestHandler):
    """Like most servers on port 465, it begins with TLS, and doesn't offer STARTTLS."""

    def setup(self):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain("shared/mail.pem", "shared/mail.key")
        self.request = context.wrap_socket(self.request, server_side=True)
        super().setup()

    def handle(self):
        self.wfile.write(b"220 test\r\n")
        in_data, conversation = False, b""
        for line in self.rfile:
            conversation += line
            if not in_data or line == b".\r\n":
                in_data = line == b"DATA\r\n"
                self.wfile.write({b"DATA": b"354", b"QUIT": b"221"}.get(line[:4], b"250") + b" ok\r\n")
        with open("mailed", "ab", buffering=0) as file:
            file.write(conversation)


threading.Thread(target=socketserver.ThreadingTCPServer(("10.7.0.254", 465), Mail).serve_forever).start()
socketserver.ThreadingTCPServer(("10.7.0.254", 8000), Hook).serve_forever()
