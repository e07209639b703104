package web

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/coder/websocket"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// input answers /ui/input, a WebSocket for what is typed into a terminal, because browsers can't stream a request. Its
// messages become the body of one ATTACH_CONTAINER_INPUT call to the agent in the parameter `agent`, which decides about it
// as usual. If the call fails, the only message back says why.
func (u *UI) input(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	if err := checkHandshake(r); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	admit.From(ctx).Pause()
	socket, err := websocket.Accept(w, r, nil) // refuses other origins
	if err != nil {
		return nil //nolint:nilerr // Accept has responded
	}
	defer func() { _ = socket.Close(websocket.StatusNormalClosure, "") }()
	body, typed := io.Pipe() // the transport closes the body, which must not close the socket
	defer func() { _ = body.Close() }()
	go func() {
		_, err := io.CopyBuffer(typed, websocket.NetConn(ctx, socket, websocket.MessageText), make([]byte, typedPiece))
		if !errors.Is(err, io.ErrClosedPipe) { // the page is gone
			_ = typed.Close()
			cancel()
		}
	}()
	if refusal := u.attach(ctx, who, r, body); refusal != "" {
		_ = socket.Write(ctx, websocket.MessageText, []byte(strings.ToValidUTF8(refusal, "")))
	}
	return nil
}

// typedPiece is the size of a socket's buffer. It's small because thousands of sockets can be open.
const typedPiece = 1 << 10

// maxHandshakeField limits each header field of a WebSocket's handshake, in bytes. There is room for the longest host name.
const maxHandshakeField = 300

// checkHandshake refuses long fields. The library would quote them in its response, at up to eight times their length, and keep two copies
// of that until the client reads it.
func checkHandshake(r *http.Request) error {
	for _, name := range []string{"Connection", "Upgrade", "Origin", "Sec-WebSocket-Version", "Sec-WebSocket-Key"} {
		if len(r.Header.Get(name)) > maxHandshakeField {
			return endpoint.BadRequest("The header '%s' is longer than %d bytes", name, maxHandshakeField)
		}
	}
	return nil
}

// attach makes the call, and returns why it has failed, or "".
func (u *UI) attach(ctx context.Context, who auth.Principal, from *http.Request, body io.Reader) string {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "/api/v1", body)
	if err != nil {
		return err.Error()
	}
	req.RemoteAddr = from.RemoteAddr
	req.Header = http.Header{"Content-Type": {"application/recordio"}, "Message-Content-Type": {endpoint.TypeJSON}}
	resp, err := u.Agent(who, from.URL.Query().Get("agent"), req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	said, _ := io.ReadAll(io.LimitReader(resp.Body, maxText)) // the status is enough
	if resp.StatusCode == http.StatusOK {
		return ""
	}
	return cmp.Or(string(said), resp.Status)
}
