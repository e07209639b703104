package machine

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/client"
	daemons "github.com/mezzo-cluster/mezzo/host/internal/daemon"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// patience is how long a command waits silently before it prints what it's waiting for. It's also the timeout for one check.
const patience = 15 * time.Second

// errGaveUp means that a step still failed at the timeout.
var errGaveUp = errors.New("gave up waiting")

// step is an idempotent action that is retried until the cluster is ready for it.
type step struct {
	// goal completes the phrase "wait for" in messages.
	goal string
	try  func(ctx context.Context) error
}

// await repeats each step until it succeeds. It gives up if a daemon exits, or after timeout. A timeout of 0 means no limit.
func (m *Machine) await(ctx context.Context, r *record, timeout time.Duration, steps ...step) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if timeout > 0 {
		defer time.AfterFunc(timeout, func() { cancel(context.DeadlineExceeded) }).Stop()
	}
	go func() { cancel(m.watch(ctx, r)) }()
	for _, s := range steps {
		if err := m.repeat(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// watch blocks until one of the machine's daemons exits or ctx ends.
func (m *Machine) watch(ctx context.Context, r *record) error {
	for backoff.Sleep(ctx, time.Second) == nil {
		for _, d := range r.Kind.daemons() {
			if m.changesRevision(d) {
				continue
			}
			// Look twice, because a daemon that takes the cluster's settings restarts at once.
			if !m.services.running(ctx, d) && backoff.Sleep(ctx, restartDelay/3) == nil && !m.services.running(ctx, d) {
				return fmt.Errorf("%s has ended: %s", d.title(), m.services.whyEnded(ctx, d))
			}
		}
	}
	return ctx.Err()
}

func (m *Machine) repeat(ctx context.Context, s step) error {
	last, said := errors.New("there is no answer"), ""
	for began := time.Now(); ; {
		err := s.try(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() == nil {
			last = err
		}
		if backoff.Sleep(ctx, poll) != nil {
			break
		}
		if time.Since(began) > patience && said != last.Error() {
			said, began = last.Error(), time.Now()
			m.say("Still waiting for %s: %s", s.goal, said)
		}
	}
	if cause := context.Cause(ctx); !errors.Is(cause, context.DeadlineExceeded) {
		return cause
	}
	return fmt.Errorf("%w for %s: %w", errGaveUp, s.goal, last)
}

// groupSteps returns the steps that add a machine's master and job scheduler to their Raft groups. The steps run only
// during setup, because otherwise a removed machine would add itself back.
func (m *Machine) groupSteps(r *record) []step {
	if r.Kind != MasterKind {
		return nil
	}
	withKey := func(do func(context.Context, *client.Client, *record) error) func(context.Context) error {
		return func(ctx context.Context) error {
			c, err := m.keyClient(r)
			if err != nil {
				return err
			}
			defer c.Close()
			return do(ctx, c, r)
		}
	}
	return []step{
		{"the masters to accept this one", withKey(joinMasters)},
		{"the job schedulers to accept this one", withKey(joinSchedulers)},
		{"the network", withKey(awaitNetwork)},
	}
}

func joinMasters(ctx context.Context, c *client.Client, r *record) error {
	if r.Origin == byInit {
		return nil
	}
	return c.PostJSON(ctx, nil, "/masters/join?master="+url.QueryEscape(r.at(raftPort)), &raftstore.Plan{})
}

func joinSchedulers(ctx context.Context, c *client.Client, r *record) error {
	self := r.scheduler()
	all, err := editSchedulers(ctx, c, "add scheduler "+self.Raft, func(listed []team.Address) []team.Address {
		if slices.Contains(listed, self) {
			return listed
		}
		return append(listed, self)
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return group.Client{Login: c.Client}.AwaitJoined(ctx, all, self.Raft)
}

func (r *record) scheduler() team.Address {
	return team.Address{Raft: r.at(groupPort), API: r.at(jobsPort)}
}

// errUnchanged aborts a document edit, so that nothing is written.
var errUnchanged = errors.New("unchanged")

// editSchedulers edits the shared list of schedulers, and returns the new list. It saves the list only if its length changed.
func editSchedulers(ctx context.Context, c *client.Client, note string, edit func([]team.Address) []team.Address) (result team.Schedulers, _ error) {
	err := replica.Edit(ctx, replica.Client{Masters: c.Client}, replica.Schedulers, document.Masters, note, func(all *team.Schedulers) error {
		before := len(all.Schedulers)
		all.Schedulers = edit(all.Schedulers)
		if result = *all; len(all.Schedulers) == before {
			return errUnchanged
		}
		return nil
	})
	if err != nil && !errors.Is(err, errUnchanged) {
		return result, fmt.Errorf("%s: %w", note, err)
	}
	return result, nil
}

func (m *Machine) healthChecks(r *record) (steps []step) {
	for _, d := range r.Kind.daemons() {
		steps = append(steps, step{d.title(), func(ctx context.Context) error { return checkHealth(ctx, r.at(d.ports()[0])) }})
	}
	return steps
}

// checkHealth returns a local daemon's health problems as an error.
func checkHealth(ctx context.Context, address string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+address+"/health", nil)
	if err != nil {
		return err
	}
	// Skip verification, since no client trusts an agent's certificate. That's safe because the request has no credentials.
	unverified := &tls.Config{InsecureSkipVerify: true} //nolint:gosec // see above
	resp, err := (&http.Client{Timeout: patience, Transport: &http.Transport{TLSClientConfig: unverified, DisableKeepAlives: true}}).Do(req)
	if err != nil {
		return errors.Unwrap(err) // drop the URL from the message
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	problems, _ := io.ReadAll(io.LimitReader(resp.Body, 2<<10))
	return errors.New(strings.ReplaceAll(strings.TrimSpace(string(problems)), "\n", "; "))
}

// newClient returns a client for the machine's cluster. The principal may be empty.
func (m *Machine) newClient(r *record, principal, secret string) (*client.Client, error) {
	conf, err := (&leader.Login{Masters: m.knownMasters(r), CAFile: m.caFile(r)}).Config()
	if err != nil {
		return nil, err
	}
	conf.Principal, conf.Secret = principal, secret
	c, err := leader.New(conf)
	return &client.Client{Client: c}, err
}

// keyClient signs in with the cluster's key, as job schedulers do. That lets a master's machine join or leave with no user logged in.
func (m *Machine) keyClient(r *record) (*client.Client, error) {
	keys, err := listener.ReadSharedKeys(m.keyFile())
	if err != nil {
		return nil, err
	}
	return m.newClient(r, team.Scheduler, team.Secret([]byte(keys[0]), team.Scheduler))
}

// knownMasters returns the master addresses that the agent last learned, followed by the addresses from setup.
func (m *Machine) knownMasters(r *record) []string {
	var learned transport.Masters
	if documents, err := replica.Open(daemons.DocumentDir(m.dataDir(agent))); err == nil {
		_ = json.Unmarshal(documents.Get(transport.MastersKey).Data, &learned) // a new agent doesn't have this document
	}
	return learned.Before(r.Masters)
}

func readLine(path string) (string, error) {
	text, err := os.ReadFile(path)
	return strings.TrimSpace(string(text)), err
}
