// Package leader finds and calls the leading master of a cluster. It follows redirects, waits for elections, and leaves a master
// that has gone silent. Its errors say what the user can do, in terms of the flags of [Login].
//
// It works with Mesos's masters, too. It imports Mesos's messages and nothing of the plugin contracts.
package leader

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/address"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/zookeeper"
)

const (
	// Protobuf is the media type of calls and their answers.
	Protobuf = "application/x-protobuf"
	// maxRedirects is how many redirects one request follows.
	maxRedirects = 5
	// MaxAnswer is the maximum size of a response, in bytes. The state of a large cluster must fit.
	MaxAnswer = 1 << 30
	// dialTimeout is the limit for connecting to one master, so that the client soon tries the next.
	dialTimeout = 3 * time.Second
	// leaderWait is how long a request waits for a leader to be elected.
	leaderWait = 10 * time.Second
)

// Config has the addresses of the masters and the credentials for them.
type Config struct {
	// Masters are the addresses to try, in order: host:port or URLs. They can also be one zk:// URL, which may be split at its
	// commas, or file://PATH of a file with either.
	Masters []string
	// Principal and Secret are for HTTP basic authentication. They may be empty.
	Principal, Secret string
	// CurrentSecret returns the secret for a request, in place of Secret. It may be nil.
	CurrentSecret func() string
	// Token returns the bearer token for a request. It may be nil.
	Token func() string
	// TLS has the settings for HTTPS. Addresses without a scheme use HTTPS if it's set, or if any of Masters begins with
	// https://. Otherwise, they use HTTP.
	TLS *tls.Config
	// Dial connects to a master. It should give up after a few seconds, so that the client tries the next. It may be nil.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Transport sends the requests, in place of a transport with TLS and Dial. It may be nil.
	Transport http.RoundTripper
	// Announced is called whenever a master answers and names the others. The list begins with that master. It may be nil.
	Announced func(masters []*url.URL)
	// CheckAddress returns an error if [Client.Parse] must refuse an address, because the credentials aren't for it. It may be nil.
	CheckAddress func(*url.URL) error
}

// Client connects to the leading master of a cluster. It is safe for concurrent use.
type Client struct {
	http           *http.Client
	scheme         string
	principal      string
	secret, bearer func() string
	masters        []*url.URL
	zooKeeper      *zookeeper.URL // in place of masters
	onAnnounced    func([]*url.URL)
	checkAddress   func(*url.URL) error

	mu        sync.Mutex
	leader    *url.URL
	announced []*url.URL
	// newSecret takes the place of secret once it's set.
	newSecret atomic.Pointer[string]
}

// ReplaceSecret makes further requests use a new secret, if the client signs in as the principal.
func (c *Client) ReplaceSecret(principal, secret string) {
	if principal == c.principal {
		c.newSecret.Store(&secret)
	}
}

// New returns a client without connecting. It returns an error if an address is invalid.
func New(c Config) (*Client, error) {
	if c.Dial == nil {
		c.Dial = (&net.Dialer{Timeout: dialTimeout}).DialContext
	}
	if c.CurrentSecret == nil {
		c.CurrentSecret = func() string { return c.Secret }
	}
	transport := &http.Transport{
		DialContext:         c.Dial,
		TLSClientConfig:     c.TLS,
		TLSHandshakeTimeout: dialTimeout,
		MaxIdleConnsPerHost: 8,
		IdleConnTimeout:     time.Minute,
		ForceAttemptHTTP2:   false,
	}
	client := &Client{
		http:      &http.Client{Transport: transport, CheckRedirect: stay},
		scheme:    "http",
		principal: c.Principal, secret: c.CurrentSecret, bearer: c.Token,
		onAnnounced: c.Announced, checkAddress: c.CheckAddress,
	}
	if c.Transport != nil {
		client.http.Transport = c.Transport
	}
	if c.TLS != nil {
		client.scheme = "https"
	}
	if err := client.setMasters(c.Masters); err != nil {
		return nil, err
	}
	return client, nil
}

func (c *Client) setMasters(list []string) error {
	if len(list) == 0 {
		return errors.New("no master given; pass --master HOST:PORT")
	}
	given := strings.Join(list, ",") // a list that was split at commas may be one zk:// URL
	text, err := address.Expand(given)
	switch {
	case err != nil:
		return fmt.Errorf("read the masters' addresses: %w", err)
	case strings.LastIndex(text, zookeeper.Scheme) > 0:
		return errors.New("a zk:// URL must be the only address of the masters")
	case strings.HasPrefix(text, zookeeper.Scheme):
		u, err := zookeeper.Parse(text)
		c.zooKeeper = &u
		return err
	case text != given:
		list = strings.Split(text, ",")
	}
	if slices.ContainsFunc(list, isHTTPS) {
		c.scheme = "https"
	}
	for _, text := range list {
		u, err := c.Parse(text)
		if err != nil {
			return fmt.Errorf("master's %w", err)
		}
		c.masters = append(c.masters, u)
	}
	return nil
}

func isHTTPS(master string) bool { return strings.HasPrefix(strings.ToLower(master), "https://") }

// stay makes net/http return redirects instead of following them: the client has to send the body again.
func stay(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// StatusError is an HTTP response with an unexpected status.
type StatusError struct {
	// Status is the HTTP status.
	Status int
	// Text is the body of the response.
	Text string
	// URL is the scheme and host of the server.
	URL string
	// Principal is the one that the client authenticated as. It may be empty.
	Principal string
}

// Error returns the server's text, and for some statuses what to do.
func (e *StatusError) Error() string {
	text := strings.TrimSpace(e.Text)
	if text == "" {
		text = http.StatusText(e.Status)
	}
	switch e.Status {
	case http.StatusUnauthorized:
		if e.Principal != "" {
			return fmt.Sprintf("%s rejected the credentials of %q: %s; check --principal and --secret-file", e.URL, e.Principal, text)
		}
		return fmt.Sprintf("%s requires authentication: %s; pass --principal NAME and --secret-file FILE, a valid --token-file, or --cert-file", e.URL, text)
	case http.StatusForbidden:
		return "not allowed: " + text
	}
	return fmt.Sprintf("%s (status %d)", text, e.Status)
}

// IsStatus reports whether an error is a StatusError with the given HTTP status.
func IsStatus(err error, status int) bool {
	var e *StatusError
	return errors.As(err, &e) && e.Status == status
}

// UnreachableError means that no master answered.
type UnreachableError struct {
	// Masters are the addresses that were tried.
	Masters []string
	// Err is the error of the last attempt.
	Err error
}

// Error returns the addresses, the reason, and what to do.
func (e *UnreachableError) Error() string {
	var setup *setupError
	if errors.As(e.Err, &setup) {
		return fmt.Sprintf("master at %s: %v", strings.Join(e.Masters, ", "), e.Err)
	}
	return fmt.Sprintf("no master answers at %s (%v); is it running? If it is at another address, pass --master HOST:PORT",
		strings.Join(e.Masters, ", "), e.Err)
}

// Unwrap returns the error of the last attempt.
func (e *UnreachableError) Unwrap() error { return e.Err }

// Request is an HTTP request that can be sent several times, to different masters.
type Request struct {
	Method, Path string
	Header       http.Header
	Body         []byte
	// Once is set if the request must not be carried out twice. Do may then return ErrUncertain.
	Once bool
	// Stream replaces Body. It can be read only once, so it's for Send.
	Stream io.Reader
}

// Post returns a request that sends a message in protobuf, and asks for an answer in protobuf.
func Post(path string, m proto.Message) (Request, error) {
	body, err := proto.Marshal(m)
	if err != nil {
		return Request{}, fmt.Errorf("encode call: %w", err)
	}
	header := http.Header{"Content-Type": {Protobuf}, "Accept": {Protobuf}}
	return Request{Method: http.MethodPost, Path: path, Header: header, Body: body}, nil
}

// Parse parses the address of a daemon, host:port or a URL. The scheme defaults to the one for the masters.
func (c *Client) Parse(text string) (*url.URL, error) {
	u, err := address.Parse(text, c.scheme)
	if err == nil && c.checkAddress != nil {
		err = c.checkAddress(u)
	}
	return u, err
}

// Send sends a request with the client's credentials to one address. The caller closes the body.
func (c *Client) Send(ctx context.Context, u *url.URL, req Request) (*http.Response, error) {
	if req.Stream == nil {
		req.Stream = bytes.NewReader(req.Body)
	}
	r, err := http.NewRequestWithContext(ctx, req.Method, u.String()+req.Path, req.Stream)
	if err != nil {
		return nil, fmt.Errorf("create request: %w", err)
	}
	for name, values := range req.Header {
		r.Header[name] = values
	}
	switch {
	case c.bearer != nil:
		r.Header.Set("Authorization", "Bearer "+c.bearer())
	case c.newSecret.Load() != nil:
		r.SetBasicAuth(c.principal, *c.newSecret.Load())
	case c.principal != "":
		r.SetBasicAuth(c.principal, c.secret())
	}
	resp, err := c.http.Do(r)
	if err != nil {
		return nil, plainly(err)
	}
	if refusesHTTP(resp) {
		drain(resp)
		text := "it uses HTTPS; pass --ca-file FILE with the certificate of the cluster's CA"
		if r.Header.Get("Authorization") != "" {
			text += ". Your credentials were sent unencrypted, so replace them if you don't trust the network"
		}
		return nil, &setupError{text}
	}
	return resp, nil
}

func (c *Client) addresses() []string {
	if c.zooKeeper != nil {
		return []string{c.zooKeeper.String()}
	}
	out := make([]string, len(c.masters))
	for i, u := range c.masters {
		out[i] = u.Host
	}
	return out
}

// Read reads and closes a response. If its status isn't 2xx, Read returns a *StatusError.
func Read(resp *http.Response) ([]byte, error) {
	defer drain(resp)
	if resp.StatusCode/100 != 2 {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
		where := resp.Request.URL.Scheme + "://" + resp.Request.URL.Host
		principal, _, _ := resp.Request.BasicAuth()
		return nil, &StatusError{Status: resp.StatusCode, Text: string(text), URL: where, Principal: principal}
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, MaxAnswer))
	if err != nil {
		return nil, awayError{fmt.Errorf("read response from %s: %w", resp.Request.URL.Host, err)}
	}
	return body, nil
}

// drain reads and closes the body, so that the connection can be reused.
func drain(resp *http.Response) {
	_, _ = io.CopyN(io.Discard, resp.Body, 64<<10)
	_ = resp.Body.Close()
}
