package proxy

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/turn"
)

// Ask gets the result of Proxy.Answer.
type Ask = func(ctx context.Context, request string, question []byte) ([]byte, error)

// Serve is the agent's end. It serves an API in a tunnel until ctx ends. The API needs Callers as its authenticator.
func Serve(ctx context.Context, tunnel net.Conn, ask Ask, api http.Handler, log *slog.Logger) {
	limits := endpoint.DefaultLimits()
	limits.Header = maxHeader // the master adds the caller's groups and claims
	api = endpoint.Guard(api, limits, false)
	s := server.New(ctx, withCaller(api, ask, log), endpoint.Limits{Header: maxHeader}, log)
	s.Protocols, s.HTTP2 = protocol()
	_ = s.Serve(&oneConn{conn: tunnel}) // returns after the first connection, and leaves that open
	<-ctx.Done()
	_ = s.Close()
}

type principalKey struct{}

// withCaller adds what the master says about a request to its context.
func withCaller(api http.Handler, ask Ask, log *slog.Logger) http.Handler {
	turns := &turn.Lines{}
	return http.HandlerFunc(func(tunnel http.ResponseWriter, r *http.Request) {
		w := &reply{ResponseWriter: tunnel, early: http.Header{reportsHeader: {"1"}}}
		var c caller
		encoded, err := base64.StdEncoding.DecodeString(r.Header.Get(callerHeader))
		if err != nil || json.Unmarshal(encoded, &c) != nil {
			endpoint.Fail(w, endpoint.BadRequest("The master didn't say who is calling"))
			return
		}
		ctx := context.WithValue(r.Context(), principalKey{}, c.Who)
		if c.Request != "" {
			ctx = auth.WithSecond(ctx, inTurn(secondOpinion(ask, c.Request), turns, c.Who))
		}
		ctx = audit.WithReporter(ctx, reporter(ask, c.Record, log))
		r = r.WithContext(ctx)
		r.RemoteAddr, r.Body = c.Address, liveBody{r.Body, ctx}
		api.ServeHTTP(w, r)
		w.begin() // in case the handler has only set the header
	})
}

// liveBody is a body that can't be read after its client has hung up. By then, Go's server has added the buffered data back to the
// tunnel's window, and reading would add it again. At 2 GiB, the window overflows, which ends everybody's requests.
type liveBody struct {
	io.ReadCloser

	ctx context.Context //nolint:containedctx // ends with the request
}

// maxRead limits what a read adds to the window if the client hangs up during it.
const maxRead = 16 << 10

// Read implements io.Reader.
func (b liveBody) Read(p []byte) (int, error) {
	if err := b.ctx.Err(); err != nil {
		return 0, err
	}
	return b.ReadCloser.Read(p[:min(len(p), maxRead)])
}

// inTurn lets a principal ask one question at a time. That's flow control on the link: a tunnel has room for only a few, and a
// principal's slow ones would lock out all others. Waiting questions aren't encoded yet, so they take little memory.
func inTurn(ask auth.Second, turns *turn.Lines, who auth.Principal) auth.Second {
	if who.Name == "" {
		return ask
	}
	return func(ctx context.Context, q auth.Question) (auth.Opinion, error) {
		release, err := turns.Take(ctx, who.Name, 1)
		if err != nil {
			return auth.Opinion{}, err
		}
		defer release()
		return ask(ctx, q)
	}
}

func secondOpinion(ask Ask, request string) auth.Second {
	return func(ctx context.Context, q auth.Question) (o auth.Opinion, err error) {
		question, err := encodeQuestion(q)
		if err != nil {
			return o, fmt.Errorf("encode question for the master: %w", err)
		}
		answer, err := ask(ctx, request, question)
		if err != nil {
			return o, err
		}
		if err = json.Unmarshal(answer, &o); err == nil && o.Predicate != nil {
			err = o.Predicate.Validate()
		}
		return o, err
	}
}

// encodeQuestion refuses a question that is too long for the master without encoding it. A task can have megabytes of labels.
func encodeQuestion(q auth.Question) ([]byte, error) {
	if q.Size() > maxQuestion {
		return nil, errLongQuestion
	}
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false) // each "<" would take six bytes
	err := e.Encode(q)
	return text.Bytes(), err
}

// Callers accepts the principals that the master has authenticated, and everything that another authenticator accepts.
type Callers struct{ auth.Authenticator }

// Authenticate implements auth.Authenticator.
func (c Callers) Authenticate(r *http.Request) (auth.Principal, error) {
	who, _ := r.Context().Value(principalKey{}).(auth.Principal)
	switch who.Name {
	case "":
		return c.Authenticator.Authenticate(r)
	case auth.GuestName: // it has no credentials, so an agent that wants some decides by its own allow_anonymous
		if _, err := c.Authenticator.Authenticate(r); err != nil {
			return auth.Principal{}, err
		}
	}
	return who, nil
}

// oneConn is a listener with a single connection.
type oneConn struct {
	conn  net.Conn
	taken bool
}

// Accept implements net.Listener.
func (l *oneConn) Accept() (net.Conn, error) {
	if l.taken {
		return nil, net.ErrClosed
	}
	l.taken = true
	return l.conn, nil
}

// Close implements net.Listener.
func (l *oneConn) Close() error { return nil }

// Addr implements net.Listener.
func (l *oneConn) Addr() net.Addr { return l.conn.LocalAddr() }
