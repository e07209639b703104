package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const (
	// electionTime is how long a client waits for a leader.
	electionTime = 15 * time.Second
	// lookUpTime is how long it waits for the masters' list of schedulers. That is enough to get past one dead master.
	lookUpTime = 5 * time.Second
)

// Client calls the schedulers. It's safe for concurrent use.
type Client struct {
	login *leader.Client
	// schedulers returns at least one address.
	schedulers func(context.Context) ([]*url.URL, error)
	// moved has the schedulers in the masters' shared list, once the usual addresses have failed. It's nil if the user has named some.
	moved *atomic.Pointer[[]*url.URL]
	team  string
	// turn selects the scheduler. It moves on when one fails.
	turn atomic.Uint32
	// reached is set once a scheduler has answered. From then on, it's worth waiting for one.
	reached atomic.Bool
	// listed is set once the masters have named schedulers.
	listed atomic.Bool
}

// NewClient returns a client with the credentials for the masters. The team can be empty.
func NewClient(login *leader.Client, schedulers []string, team string) (*Client, error) {
	var all []*url.URL
	for _, text := range schedulers {
		u, err := login.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("scheduler's %w", err)
		}
		all = append(all, u)
	}
	return &Client{login: login, team: team, schedulers: func(context.Context) ([]*url.URL, error) { return all, nil }}, nil
}

// NewClientAtMasters is like NewClient, for schedulers at a port of the masters' machines. If none of those can serve a request, the client
// asks the masters for their list of schedulers.
func NewClientAtMasters(login *leader.Client, port, team string) *Client {
	moved := new(atomic.Pointer[[]*url.URL])
	return &Client{login: login, team: team, moved: moved, schedulers: func(ctx context.Context) ([]*url.URL, error) {
		if listed := moved.Load(); listed != nil {
			return *listed, nil
		}
		all, err := login.Masters(ctx)
		for i, u := range all {
			all[i] = &url.URL{Scheme: u.Scheme, Host: net.JoinHostPort(u.Hostname(), port)}
		}
		return all, err
	}}
}

// lookUp asks the masters where the schedulers are. It returns nil unless there are others than the known ones.
func (c *Client) lookUp(ctx context.Context, known []*url.URL) (listed []*url.URL) {
	if c.moved == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookUpTime)
	defer cancel()
	addresses, _ := group.Client{Login: c.login}.Listed(ctx) // the schedulers' error says more
	c.listed.Store(len(addresses) > 0)
	var others bool
	for _, address := range addresses {
		if u, err := c.login.Parse(address); err == nil {
			listed = append(listed, u)
			others = others || !slices.ContainsFunc(known, func(k *url.URL) bool { return k.Host == u.Host })
		}
	}
	if !others {
		return nil
	}
	c.moved.Store(&listed)
	return listed
}

// Masters returns the client for the cluster's masters.
func (c *Client) Masters() *leader.Client { return c.login }

// UseTeam changes the team. Unlike the other methods, it must not be called during a request.
func (c *Client) UseTeam(name string) { c.team = name }

// Get reads a document. Like Post, it tries all schedulers, and waits for an election.
func (c *Client) Get(ctx context.Context, path string, into any) error {
	return c.call(ctx, leader.Request{Method: http.MethodGet, Path: path}, 10*time.Second, into)
}

// Post sends a document, and reads the answer. If a leader fails, the next one may get the request again.
func (c *Client) Post(ctx context.Context, path string, body, into any) error {
	data, err := json.Marshal(body)
	if err != nil {
		return err
	}
	return c.call(ctx, leader.Request{Method: http.MethodPost, Path: path, Body: data}, 20*time.Second, into)
}

// Watch returns a job's endpoints as soon as they have another tag, or after a second. So it leaves a silent scheduler before
// instances have drained.
func (c *Client) Watch(ctx context.Context, name, tag string) (s Service, err error) {
	path := EndpointsPath + url.PathEscape(name) + "?wait=1s&tag=" + tag
	err = c.call(ctx, leader.Request{Method: http.MethodGet, Path: path}, 3*time.Second, &s)
	return s, err
}

func (c *Client) call(ctx context.Context, r leader.Request, patience time.Duration, into any) error {
	r.Header = http.Header{TeamHeader: {c.team}, "Content-Type": {"application/json"}}
	schedulers, err := c.schedulers(ctx)
	if err != nil {
		return err
	}
	for began, attempt, lookedUp := time.Now(), 1, false; ; attempt++ {
		u := schedulers[int(c.turn.Load())%len(schedulers)]
		body, err := c.send(ctx, u, r, patience)
		status, answered := errors.AsType[*leader.StatusError](err)
		switch {
		case err == nil:
			return json.Unmarshal(body, into)
		case !answered:
			err = fmt.Errorf("no job scheduler answers at %s (%w)", u.Host, err)
		case status.Status == http.StatusUnauthorized:
			return fmt.Errorf("sign in at %s: %w; use --principal and --secret-file, or --token-file", u.Host, plainError{status})
		case status.Status != http.StatusServiceUnavailable:
			return explain(status)
		}
		c.turn.Add(1)
		if attempt == len(schedulers) && !lookedUp {
			lookedUp = true
			if listed := c.lookUp(ctx, schedulers); listed != nil {
				schedulers, attempt = listed, 0
			}
		}
		over := time.Since(began) > electionTime || !c.reached.Load() && time.Since(began) > time.Second
		if attempt >= len(schedulers) && (over || backoff.Sleep(ctx, 100*time.Millisecond) != nil) {
			if !answered {
				return fmt.Errorf("%w; %s", err, c.howToStart())
			}
			return err
		}
	}
}

// howToStart says what to do if no scheduler answers.
func (c *Client) howToStart() string {
	if c.listed.Load() {
		return group.HowToStart
	}
	return "start one with `mezzo job scheduler`, or pass --scheduler HOST:PORT. To use another cluster, run `mezzo login ADDRESS`"
}

func (c *Client) send(ctx context.Context, u *url.URL, r leader.Request, patience time.Duration) ([]byte, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	limit := time.AfterFunc(patience, cancel)
	defer limit.Stop()
	answer, err := c.login.Send(ctx, u, r)
	if !limit.Stop() && err != nil {
		err = fmt.Errorf("silent for %s", patience)
	}
	if err != nil {
		return nil, err
	}
	limit.Reset(time.Minute)
	c.reached.Store(true)
	return leader.Read(answer)
}

// olderScheduler matches the refusals of a scheduler that doesn't know a field, a path, or how to scale any job.
var olderScheduler = regexp.MustCompile(`json: unknown field "|^404 page not found|doesn't autoscale; change its count`)

// explain returns a scheduler's refusal. If the user can't tell from it that the scheduler is too old, explain says so.
func explain(status *leader.StatusError) error {
	if olderScheduler.MatchString(status.Text) {
		return fmt.Errorf("the job scheduler is older than this program, and has refused the request (%w); "+
			"upgrade the job schedulers, or use the `mezzo` of their release", plainError{status})
	}
	return plainError{status}
}

// plainError has only the scheduler's words.
type plainError struct{ *leader.StatusError }

func (e plainError) Error() string { return strings.TrimSpace(e.Text) }
func (e plainError) Unwrap() error { return e.StatusError }

// Dispatch starts a batch job from a parameterized job. It starts only one, even if the leader changes meanwhile.
func (c *Client) Dispatch(ctx context.Context, name string, d job.Dispatch) (r job.Dispatched, err error) {
	d.ID = cmp.Or(d.ID, job.NewDispatchID())
	err = c.Post(ctx, "/v1/dispatch/"+url.PathEscape(name), d, &r)
	return r, err
}
