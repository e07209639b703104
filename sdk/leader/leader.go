package leader

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/zookeeper"
)

const (
	// mastersHeader has the addresses of all masters, if there are several.
	mastersHeader = "Mezzo-Masters"
	// watchInterval is how often the client checks on a master while it waits for a response or reads a stream.
	watchInterval = 2 * time.Second
	// probeTimeout is how long a master may take to say who the leader is.
	probeTimeout = time.Second
)

// ErrUncertain means that a request with Once may or may not have been carried out.
var ErrUncertain = errors.New("the master failed before it answered, so the change may have been made; check that before you try again")

// deposed is part of a master's answer if it has lost its leadership in the middle of a request.
const deposed = "no longer the leader"

var errReplaced = errors.New("it doesn't answer, and another master is the leader")

// Do sends a request to the leading master. It tries the masters in order, follows redirects, and waits up to
// leaderWait for a leader. Other responses are returned whatever their status. The caller closes the body. Reading the body fails
// if the master goes silent and another one takes over.
func (c *Client) Do(ctx context.Context, req Request) (*http.Response, error) {
	deadline := time.Now().Add(leaderWait)
	pause := backoff.Backoff{First: 100 * time.Millisecond, Last: 250 * time.Millisecond}
	for {
		resp, again, err := c.try(ctx, req)
		wait := pause.Next()
		if !again || time.Now().Add(wait).After(deadline) {
			return resp, err
		}
		if err := backoff.Sleep(ctx, wait); err != nil {
			return nil, err
		}
	}
}

// try sends the request to the last known leader, and then to the other masters until one handles it. again is set if none did, but
// some are running. The response then needn't be closed.
func (c *Client) try(ctx context.Context, req Request) (unavailable *http.Response, again bool, last error) {
	var searchErr error
	for u := range c.search(ctx, &searchErr) {
		resp, redirected, err := c.follow(ctx, u, req)
		var setup *setupError
		switch {
		case err == nil && resp.StatusCode != http.StatusServiceUnavailable:
			return resp, false, nil
		case err == nil: // this master may be cut off from the leader
			text, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
			drain(resp)
			if req.Once && bytes.Contains(text, []byte(deposed)) {
				return nil, false, ErrUncertain
			}
			resp.Body, unavailable = io.NopCloser(bytes.NewReader(text)), resp
		case ctx.Err() != nil:
			return nil, false, ctx.Err()
		case errors.Is(err, ErrUncertain):
			return nil, false, err
		case !errors.As(last, &setup): // of several errors, return one that the user can fix with other flags
			last, again = err, (again || redirected) && !errors.As(err, &setup)
		}
		c.forget(u)
	}
	if unavailable != nil {
		return unavailable, true, nil
	}
	if searchErr != nil && ctx.Err() != nil {
		return nil, false, ctx.Err()
	}
	return nil, again || errors.Is(searchErr, zookeeper.ErrNoLeader), &UnreachableError{Masters: c.addresses(), Err: cmp.Or(last, searchErr)}
}

// search yields the candidates, and then the leader in ZooKeeper. So a client that has reached a master no longer depends on ZooKeeper.
func (c *Client) search(ctx context.Context, err *error) iter.Seq[*url.URL] {
	return func(yield func(*url.URL) bool) {
		known := c.candidates()
		for _, u := range known {
			if !yield(u) {
				return
			}
		}
		if c.zooKeeper == nil {
			return
		}
		var hosts []string
		hosts, *err = c.zooKeeper.Leader(ctx)
		for _, host := range hosts {
			if !slices.ContainsFunc(known, func(u *url.URL) bool { return u.Host == host }) && !yield(&url.URL{Scheme: c.scheme, Host: host}) {
				return
			}
		}
	}
}

// follow sends a request and follows redirects.
func (c *Client) follow(ctx context.Context, u *url.URL, req Request) (_ *http.Response, redirected bool, _ error) {
	for range maxRedirects {
		resp, err := c.sendWatched(ctx, u, req)
		if err != nil {
			return nil, redirected, err
		}
		// Mezzo's daemons set this header; Mesos's masters don't.
		if daemon := resp.Header.Get("Mezzo-Daemon"); daemon != "" && daemon != "master" {
			drain(resp)
			return nil, redirected, &setupError{"this is an agent, not a master; " + apiPort}
		}
		if resp.StatusCode != http.StatusTemporaryRedirect {
			c.remember(u, resp.Header.Values(mastersHeader))
			c.report(u, resp.Header.Values(mastersHeader))
			return resp, redirected, nil
		}
		if u, err = location(u, resp); err != nil {
			return nil, redirected, err
		}
		redirected = true
	}
	return nil, true, fmt.Errorf("more than %d redirects: the masters disagree about who is the leader", maxRedirects)
}

// location closes a response, and returns the master that it redirects to.
func location(from *url.URL, resp *http.Response) (*url.URL, error) {
	drain(resp)
	text := resp.Header.Get("Location")
	to, err := from.Parse(text)
	if err != nil || text == "" || to.Host == "" {
		return nil, fmt.Errorf("%s redirects to an invalid address, %q", from.Host, text)
	}
	if from.Scheme == "https" && to.Scheme != "https" {
		return nil, &setupError{fmt.Sprintf("it redirects to %q, which would send your credentials without HTTPS", text)}
	}
	return &url.URL{Scheme: to.Scheme, Host: to.Host}, nil
}

// sendWatched is like Send, but gives up on a master that was replaced. One that is frozen or cut off can't close its connections.
func (c *Client) sendWatched(ctx context.Context, u *url.URL, req Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for backoff.Sleep(ctx, watchInterval) == nil {
			if leader := c.replacement(ctx, u); leader != nil {
				c.remember(leader, nil)
				cancel(errReplaced)
			}
		}
	}()
	var sent atomic.Bool
	resp, err := c.Send(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }}), u, req)
	if err != nil {
		cancel(nil)
		if setup := (*setupError)(nil); req.Once && sent.Load() && !errors.As(err, &setup) {
			err = fmt.Errorf("%w (%w)", ErrUncertain, err)
		}
		return nil, err
	}
	resp.Body = watchedBody{resp.Body, cancel}
	return resp, nil
}

type watchedBody struct {
	io.ReadCloser

	cancel context.CancelCauseFunc
}

// Close implements io.Closer.
func (b watchedBody) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}

// replacement returns the leader if u is silent and the leader isn't. Otherwise it returns nil.
func (c *Client) replacement(ctx context.Context, u *url.URL) *url.URL {
	if c.zooKeeper == nil && !slices.ContainsFunc(c.candidates(), func(other *url.URL) bool { return *other != *u }) {
		return nil
	}
	if _, answers := c.probe(ctx, u); answers {
		return nil
	}
	for other := range c.search(ctx, new(error)) {
		if *other == *u {
			continue
		}
		if leader, _ := c.probe(ctx, other); leader != nil && *leader != *u {
			if _, answers := c.probe(ctx, leader); answers { // otherwise it may be another name of u
				return leader
			}
		}
	}
	return nil
}

// probe asks a master for the leader, which is nil if it knows none.
func (c *Client) probe(ctx context.Context, u *url.URL) (leader *url.URL, answers bool) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	resp, err := c.Send(ctx, u, Request{Method: http.MethodGet, Path: "/redirect"})
	if err != nil {
		return nil, false
	}
	leader, _ = location(u, resp)
	return leader, true
}

// AnyAnswers sends a request to all masters at once, and reports whether any of them answers before ctx ends. A 5xx status doesn't count.
// Later requests try that master first. Unlike Do, it isn't held up by a master that has gone silent.
func (c *Client) AnyAnswers(ctx context.Context, req Request) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	all := c.candidates()
	if len(all) == 0 {
		all = slices.Collect(c.search(ctx, new(error)))
	}
	answers := make(chan *url.URL, len(all))
	for _, u := range all {
		go func() {
			resp, err := c.Send(ctx, u, req)
			if err == nil {
				drain(resp)
			}
			if err != nil || resp.StatusCode >= http.StatusInternalServerError {
				u = nil
			}
			answers <- u
		}()
	}
	for range all {
		if u := <-answers; u != nil {
			c.remember(u, nil)
			return true
		}
	}
	return false
}

// Last returns the leader that answered last, or else the first master. With a zk:// URL, its host is empty while none is known.
func (c *Client) Last() *url.URL { return append(c.candidates(), &url.URL{Scheme: c.scheme})[0] }

// Masters returns the configured masters. With a zk:// URL, the first call asks the leader for them.
func (c *Client) Masters(ctx context.Context) ([]*url.URL, error) {
	if c.zooKeeper == nil {
		return slices.Clone(c.masters), nil
	}
	if known := c.candidates(); len(known) > 0 {
		return known, nil
	}
	resp, err := c.Do(ctx, Request{Method: http.MethodGet, Path: "/health"})
	if err != nil {
		return nil, err
	}
	drain(resp)
	return c.candidates(), nil
}

// candidates returns the last known leader, the configured masters, and those that masters have announced.
func (c *Client) candidates() (all []*url.URL) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, u := range slices.Concat([]*url.URL{c.leader}, c.masters, c.announced) {
		if u != nil && !slices.ContainsFunc(all, func(other *url.URL) bool { return *other == *u }) {
			all = append(all, u)
		}
	}
	return all
}

// remember notes the leader, and the host:port of all masters if it has announced them.
func (c *Client) remember(leader *url.URL, masters []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leader = leader
	if c.zooKeeper != nil && len(masters) == 0 && len(c.announced) < 2 { // a single master announces none
		masters = []string{leader.Host}
	}
	if len(masters) > 0 {
		c.announced = nil
	}
	for _, host := range masters {
		c.announced = append(c.announced, &url.URL{Scheme: leader.Scheme, Host: host})
	}
}

// report tells Config.Announced about the masters that one of them has named.
func (c *Client) report(from *url.URL, masters []string) {
	if c.onAnnounced == nil || len(masters) == 0 {
		return
	}
	all := []*url.URL{from}
	for _, host := range masters {
		all = append(all, &url.URL{Scheme: from.Scheme, Host: host})
	}
	c.onAnnounced(all)
}

// Learn adds the host:port of masters that the caller has heard of. They're tried after the configured ones.
func (c *Client) Learn(masters []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, host := range masters {
		if !slices.ContainsFunc(c.announced, func(u *url.URL) bool { return u.Host == host }) {
			c.announced = append(c.announced, &url.URL{Scheme: c.scheme, Host: host})
		}
	}
}

func (c *Client) forget(u *url.URL) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader != nil && *c.leader == *u {
		c.leader = nil
	}
}
