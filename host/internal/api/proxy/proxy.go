// Package proxy lets clients reach an agent's API through the master, at /agents/ID. Requests travel as HTTP/2 in a tunnel
// that the agent opens when the master asks for it. This package has both ends.
//
// The agent learns who the client is, but never its credentials. Whatever it asks its own authorizer about the request,
// it also asks the master's. It reports the request's audit record in the same way. The master doesn't trust its responses.
//
// It imports host/internal/auth, host/internal/api/endpoint, internal/server and internal/turn.
package proxy

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// Path is the route of the proxy.
const Path = "/agents"

// paths matches the endpoints of agents that clients can reach. Those for executors aren't among them.
var paths = regexp.MustCompile(`^/(api/v1(/events)?|containers|containerizer/debug|flags|forward|health|state|version|machine/\w+/[\w-]+|` +
	`(debug/pprof|files|logging|metrics|monitor|plugins|system|volumes)(/[\w.-]*)?)$`)

// requestHeaders are those that agents get to see.
var requestHeaders = []string{
	"Accept", "Accept-Encoding", "Content-Type", "If-Range", "Message-Accept", "Message-Content-Type", "Range", "Sec-Fetch-Site", "User-Agent",
}

// callerHeader has a caller, as JSON in base64. Agents only read it in tunnels.
const callerHeader = "Mezzo-Caller"

// caller is what the master tells an agent about a request.
type caller struct {
	Who     auth.Principal `json:"who"`
	Address string         `json:"address"`
	// Request is a random name for questions about the request. It's empty if the master has no authorizer.
	Request string `json:"request"`
	// Record is a random name for reporting the request's audit record.
	Record string `json:"record"`
}

// Limits.
const (
	maxQuestion = 1 << 20 // bytes
	// maxDecoded limits the memory for a decoded question.
	maxDecoded = 32 << 20
	// partSize is the memory for each value in a decoded question.
	partSize = 256
	// maxDepth limits the stack for decoding a question, and maxExponents the time: a number such as 5e-324 takes about 50 µs.
	maxDepth, maxExponents = 100, 1000
)

var errLongQuestion = fmt.Errorf("the object has more than %d bytes", maxQuestion)

// Config configures a Proxy.
type Config struct {
	// Connection returns the ID of an agent's connection, or an *endpoint.Error.
	Connection func(agent string) (string, error)
	// OpenTunnel returns a new tunnel to the agent with that connection. It must have a time limit.
	OpenTunnel func(ctx context.Context, connection string) (net.Conn, error)
	Control    *auth.Control
	// Audit keeps the records of what agents do. It may be nil.
	Audit *auth.Auditor
}

// Proxy is the master's end. It is safe for concurrent use.
type Proxy struct {
	config   Config
	tunnels  *tunnels
	requests sync.Map // *openRequest by caller.Request
	records  sync.Map // *pendingRecord by caller.Record
}

// openRequest is a request that an agent may ask about.
type openRequest struct {
	who    auth.Principal
	ctx    context.Context //nolint:containedctx // ends with the request
	record *pendingRecord
}

// New returns a Proxy.
func New(c Config) *Proxy {
	return &Proxy{config: c, tunnels: newTunnels(c.OpenTunnel)}
}

// Do sends a principal's request to an agent. Of the URL, it uses the path and the query. The caller must close the body of
// the response, and limit how much of it it keeps. Do pauses the request's ticket, and charges it until then. The error is an
// *endpoint.Error, or the cause of the request's context.
func (p *Proxy) Do(who auth.Principal, agent string, r *http.Request) (*http.Response, error) {
	if !paths.MatchString(r.URL.Path) {
		return nil, endpoint.NotFound()
	}
	connection, err := p.config.Connection(agent)
	if err != nil {
		return nil, err
	}
	ticket := admit.From(r.Context())
	if err := ticket.Hold(requestMemory); err != nil {
		return nil, err
	}
	ticket.Pause()
	ctx, cancel := context.WithCancel(r.Context())
	end := sync.OnceFunc(func() { // not when ctx ends: a client can half-close, and leave the response in memory
		cancel()
		_ = ticket.Hold(-requestMemory) // it frees memory
	})
	record := p.expectRecord(who, agent, r)
	resp, err := p.tunnels.roundTrip(connection, p.outgoing(ctx, who, r, record))
	if err != nil {
		end()
		time.AfterFunc(reportTime, func() { p.settle(record, nil) })
		return nil, endpoint.Errorf(http.StatusBadGateway, "The master can't reach agent %s: %v", agent, err)
	}
	p.settle(record, resp)
	resp.Body = cancelingBody{resp.Body, end}
	if err := defuse(resp, agent); err != nil {
		_ = resp.Body.Close()
		return nil, err
	}
	return resp, nil
}

// outgoing returns the request for the agent, which can ask about it until ctx ends.
func (p *Proxy) outgoing(ctx context.Context, who auth.Principal, r *http.Request, record *pendingRecord) *http.Request {
	c := caller{Who: who, Address: r.RemoteAddr, Record: record.name}
	if p.config.Control.Enabled() {
		c.Request = rand.Text()
		p.requests.Store(c.Request, &openRequest{who: who, ctx: ctx, record: record})
		context.AfterFunc(ctx, func() { p.requests.Delete(c.Request) })
	}
	out := &http.Request{
		Method: r.Method, URL: &url.URL{Scheme: "http", Host: "localhost", Path: r.URL.Path, RawQuery: r.URL.RawQuery},
		Header: only(r.Header, requestHeaders), Body: r.Body, ContentLength: r.ContentLength,
	}
	encoded, _ := json.Marshal(c) // agents refuse the request if it's empty
	out.Header.Set(callerHeader, base64.StdEncoding.EncodeToString(encoded))
	return out.WithContext(ctx)
}

// Answer tells an agent what the master's policies say about an open request. Before it waits for the authorizer, Answer
// charges the request's ticket for the memory and calls admitted. With the name of a pending record, the question is a report.
func (p *Proxy) Answer(ctx context.Context, request string, question []byte, admitted func()) ([]byte, error) {
	found, _ := p.records.Load(request)
	if pending, ok := found.(*pendingRecord); ok {
		return nil, p.keepReport(pending, question)
	}
	found, _ = p.requests.Load(request)
	r, ok := found.(*openRequest)
	if !ok {
		return nil, errors.New("the request has ended")
	}
	if len(question) > maxQuestion {
		return nil, errLongQuestion
	}
	size, err := decodedSize(question)
	if err != nil {
		return nil, err
	}
	if size > maxDecoded {
		return nil, errors.New("the object has too many parts")
	}
	ticket := admit.From(r.ctx)
	if err := ticket.Hold(size); err != nil {
		return nil, err
	}
	defer func() { _ = ticket.Hold(-size) }() // it frees memory
	var q auth.Question
	if err := json.Unmarshal(question, &q); err != nil {
		return nil, fmt.Errorf("decode question: %w", err)
	}
	admitted()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)() // the agent has room for only a few questions
	opinion, err := p.config.Control.Opinion(ctx, r.who, q)
	if err != nil {
		return nil, err
	}
	r.record.note(q, opinion)
	return json.Marshal(opinion)
}

// decodedSize estimates the memory that a question takes. It refuses one that would cost too much to decode.
func decodedSize(question []byte) (int64, error) {
	parts, depth, exponents, inText := 0, 0, 0, false
	for i := 0; i < len(question); i++ {
		switch c := question[i]; {
		case c == '\\':
			i++
		case c == '"':
			inText = !inText
		case inText:
		case c == ',':
			parts++
		case c == '{' || c == '[':
			parts, depth = parts+1, depth+1
		case c == '}' || c == ']':
			depth--
		case (c == 'e' || c == 'E') && i > 0 && question[i-1] <= '9': // not in true or false
			exponents++
		}
		if depth > maxDepth || exponents > maxExponents {
			return 0, fmt.Errorf("the object has more than %d levels, or more than %d numbers with an exponent", maxDepth, maxExponents)
		}
	}
	return int64(2*len(question) + parts*partSize), nil
}

func only(h http.Header, names []string) http.Header {
	out := http.Header{}
	for _, name := range names {
		if values := h[name]; values != nil {
			out[name] = values
		}
	}
	return out
}

// cancelingBody ends its request when it's closed.
type cancelingBody struct {
	io.ReadCloser
	cancel func()
}

// Close implements io.Closer.
func (b cancelingBody) Close() error {
	b.cancel() // first, or Close waits for the end of the request's body
	return b.ReadCloser.Close()
}
