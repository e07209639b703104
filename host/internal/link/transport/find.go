package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/server/reread"
)

const (
	// ListenerPath is the endpoint with the address that agents have to connect to.
	ListenerPath = "/agent-listener"
	// ListenersHeader has the listeners of all masters, if there are several. With them, agents find the next leader.
	ListenersHeader = "Mezzo-Agent-Listeners"
	// findTimeout is the limit for connecting to one master, so that the agent soon tries the next.
	findTimeout = 5 * time.Second
	// maxPatience is how far that limit grows while masters are slow. If thousands of agents kept giving up and starting again, a
	// master would never finish a handshake.
	maxPatience = 40 * time.Second
	// connectTimeout is the part of the limit that is for TCP. It doesn't grow.
	connectTimeout = 4 * time.Second
)

// Finder connects an agent to the leading master.
type Finder struct {
	// Learned returns the masters in the agent's copy of the shared documents. Set it before Dial, or leave it nil.
	Learned func() Masters

	http   *http.Client
	scheme string
	tls    *reread.Value[secured] // nil without a tls block
	// insecure allows TCP without TLS.
	insecure bool
	masters  int // how many are configured
	// held is how long the agent waits for one master before it also tries another.
	held time.Duration

	mu sync.Mutex // held during Dial, which tunnels call, too
	// attempts counts the calls of Dial in this search for a leader.
	attempts int
	// listeners are those of all masters, if there are several. dialed is when Dial last returned.
	listeners []string
	dialed    time.Time
	// learned has the listeners that Learned has last returned.
	learned []string
	// leader is the listener of the last connection, and patience the limit for the next attempt.
	leader   string
	patience time.Duration
}

// secured has an agent's TLS settings: for a master's listener for agents, and for its HTTP API.
type secured struct {
	link *tls.Config
	api  *http.Transport
}

// NewFinder reads the agent's certificates, if it has any, and follows changes to them.
func NewFinder(c *config.Agent, log *slog.Logger) (_ *Finder, err error) {
	f := &Finder{scheme: "http", insecure: c.Insecure, masters: len(c.Masters), held: heldTime, patience: findTimeout}
	if c.TLS == nil {
		f.http = &http.Client{Transport: toAPI(nil)}
		return f, nil
	}
	f.tls, err = reread.New(log, func() (secured, error) {
		conf, _, err := tlsconfig.Mutual(c.TLS)
		if err != nil {
			return secured{}, err
		}
		link := conf.Clone()
		link.ClientSessionCache = &lastSession{} // a session would go on with the previous certificate
		return secured{link, toAPI(conf)}, nil
	}, tlsconfig.Files(c.TLS)...)
	if err != nil {
		return nil, err
	}
	f.scheme, f.http = "https", &http.Client{Transport: latest{f.tls}}
	return f, nil
}

func toAPI(conf *tls.Config) *http.Transport {
	return &http.Transport{DisableKeepAlives: true, TLSHandshakeTimeout: maxPatience, DialContext: dialMaster, TLSClientConfig: conf}
}

// latest sends each request with the current certificates.
type latest struct{ *reread.Value[secured] }

// RoundTrip implements http.RoundTripper.
func (l latest) RoundTrip(r *http.Request) (*http.Response, error) { return l.Get().api.RoundTrip(r) }

// Dial asks a master for the address of the leader's listener for agents, and connects to it. master is the address of
// its HTTP API.
func (f *Finder) Dial(ctx context.Context, master string) (net.Conn, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	defer func() { f.dialed = time.Now() }()
	f.learn()
	if f.knocksNext() {
		if conn := f.successor(ctx); conn != nil {
			if len(f.learned) > 0 { // the leader keeps them up to date, and the configured masters may be gone
				f.attempts = 0
			}
			return conn, nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, f.patience)
	defer cancel()
	var conn net.Conn
	address, err := f.ask(ctx, master)
	if err == nil {
		conn, err = f.Connect(ctx, address)
	}
	if err == nil {
		f.leader, f.patience = address, findTimeout
	} else if ctx.Err() != nil {
		f.patience = min(2*f.patience, maxPatience)
	}
	return conn, err
}

func (f *Finder) ask(ctx context.Context, master string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, f.scheme+"://"+master+ListenerPath, nil)
	if err != nil {
		return "", fmt.Errorf("ask the master for its listener: %w", err)
	}
	resp, err := f.http.Do(req)
	if err != nil {
		return "", fmt.Errorf("ask the master for its listener: %w", err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 4096))
	text := strings.TrimSpace(string(body))
	switch {
	case err != nil:
		return "", fmt.Errorf("ask the master for its listener: %w", err)
	case resp.StatusCode == http.StatusServiceUnavailable:
		return "", status.Error(codes.FailedPrecondition, text)
	case resp.StatusCode == http.StatusBadRequest && f.tls == nil:
		return "", fmt.Errorf("the master answered %q; if it uses TLS, the agent needs a tls block", text)
	case resp.StatusCode != http.StatusOK:
		return "", fmt.Errorf("this is not a master: it responded with %q; masters use port 5050 by default", resp.Status)
	}
	f.listeners = resp.Header.Values(ListenersHeader)
	if len(f.listeners) == 0 {
		f.listeners = f.learned
	}
	return text, nil
}

// Connect connects to a listener for agents. It returns an error unless the master can be trusted: it must run as root
// or as the agent's user, or have a certificate from the agent's CA.
func (f *Finder) Connect(ctx context.Context, address string) (net.Conn, error) {
	if path, local := strings.CutPrefix(address, SocketPrefix); local {
		return connectSocket(ctx, path)
	}
	if f.tls != nil {
		return dialTLS(ctx, f.tls.Get().link, address)
	}
	if !f.insecure {
		return nil, fmt.Errorf("the master's agent_listen %s is a TCP address: add a tls block to the agent, or set insecure = true to connect without TLS", address)
	}
	return dialMaster(ctx, "tcp", address)
}

func connectSocket(ctx context.Context, path string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("the master only accepts agents on its own machine (%s doesn't exist here): set agent_listen and tls in the master's configuration", path)
	}
	if err != nil {
		return nil, err
	}
	if err := checkPeer(conn); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("connect to the master at %s: %w", path, err)
	}
	return conn, nil
}
