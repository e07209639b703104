// Package group asks the job schedulers about their Raft group: who belongs to it, who leads it, and which teams each member has.
//
// It imports nothing of the host or of the job scheduler, so the commands of both can use it.
package group

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const (
	// DefaultPort is the port of a scheduler's API, unless its configuration has another.
	DefaultPort = "5055"
	// Path is a scheduler's endpoint that lists the members.
	Path = "/v1/members"
	// HowToStart says what to do about a listed scheduler that doesn't answer.
	HowToStart = "on its machine, start it with `systemctl start mezzo-jobs`, or run `mezzo cluster init` or `join` again, as the first time"
	// patience is the timeout for one scheduler's answer. The scheduler itself waits up to 3 seconds for its peers.
	patience = 6 * time.Second
	// headStart is how long Members waits for one scheduler before it also asks the next.
	headStart = 250 * time.Millisecond
)

// The roles of a Member.
const (
	Leader      = "leader"
	Follower    = "follower"
	Joining     = "joining"
	Unavailable = "unavailable"
)

// Member describes a scheduler.
type Member struct {
	// Address is the scheduler's Raft address. For a scheduler without a Raft address, it's the API's URL.
	Address string `json:"address"`
	// Role is leader, follower, joining or unavailable.
	Role    string `json:"role"`
	Problem string `json:"problem,omitempty"`
	// Leaving is set while the scheduler is still in the group, but no longer in the shared list of schedulers.
	Leaving bool `json:"leaving,omitempty"`

	About
}

// About is what a scheduler says about itself. It's empty if the scheduler doesn't answer.
type About struct {
	// API is the URL of its API.
	API     string `json:"api,omitempty"`
	Version string `json:"version,omitempty"`
	// SharedTeams is set if the scheduler reads the team list that the masters store. Teams is that list's revision, once received.
	SharedTeams bool   `json:"shared_teams,omitempty"`
	Teams       string `json:"teams,omitempty"`
	// TeamBlocks is a hash of the team blocks, admins and monitors in the scheduler's configuration. It's empty if there are none.
	TeamBlocks string `json:"team_blocks,omitempty"`
	// Unencrypted is set if the scheduler stores secrets in plain text.
	Unencrypted bool `json:"unencrypted,omitempty"`
	// CopyingUploads is set from startup until the scheduler has finished its first attempt to copy missing job uploads.
	CopyingUploads bool `json:"copying_uploads,omitempty"`
	// MissingUploads is the number of uploads that this scheduler lacks and couldn't copy from the others.
	MissingUploads int `json:"missing_uploads,omitempty"`
	// ReachesMasters is set once the leading master has answered all of the scheduler's calls for some seconds. The
	// scheduler is then able to take over.
	ReachesMasters bool `json:"reaches_masters,omitempty"`
	// CannotRun says why the scheduler can't run jobs, or couldn't if it were the leader.
	CannotRun string `json:"cannot_run,omitempty"`
	// Settings is nil for a scheduler that doesn't follow the cluster's file.
	Settings *replica.SettingsReport `json:"settings,omitempty"`
}

// Problems says what is wrong with the jobs that the caller may see, for `mezzo status`.
type Problems struct {
	Down   []string `json:"down,omitempty"`   // the services that are down
	Others []string `json:"others,omitempty"` // a sentence for each full volume, and each certificate that isn't being renewed
	// OldRoutes has the hosts whose front door lacks the latest routes, each with a number that grows when that door gets newer ones.
	OldRoutes map[string]int `json:"old_routes,omitempty"`
}

// Client calls the schedulers. Listing the members requires the credentials of an administrator or of team.Scheduler.
type Client struct{ Login *leader.Client }

// Listed returns the API addresses in the shared list of schedulers. There are none in a cluster without that list.
func (c Client) Listed(ctx context.Context) ([]string, error) {
	var listed team.Schedulers
	_, err := replica.Client{Masters: c.Login}.Read(ctx, replica.Schedulers, &listed)
	return apisOf(listed), err
}

// Find returns the addresses at which schedulers are expected: those in the shared list, or else the default port on
// each master's host.
func (c Client) Find(ctx context.Context) ([]string, error) {
	if listed, _ := c.Listed(ctx); len(listed) > 0 { // on error, use the masters' hosts
		return listed, nil
	}
	masters, err := c.Login.Masters(ctx)
	apis := make([]string, len(masters))
	for n, u := range masters {
		apis[n] = net.JoinHostPort(u.Hostname(), DefaultPort)
	}
	return apis, err
}

func apisOf(listed team.Schedulers) (apis []string) {
	for _, s := range listed.Schedulers {
		apis = append(apis, s.API)
	}
	return apis
}

// Members asks the schedulers at apis for the group's members. It returns the first complete answer that names a leader, or else
// the best answer. It asks the schedulers concurrently, so it needn't wait for one that hangs.
func (c Client) Members(ctx context.Context, apis ...string) (members []Member, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	views := make(chan view, len(apis))
	for n, api := range apis {
		go func() { views <- c.viewOf(ctx, api, time.Duration(n)*headStart) }()
	}
	var failure error
	for range apis {
		seen := <-views
		if seen.err != nil {
			if failure == nil || Answered(seen.err) && !Answered(failure) {
				failure = seen.err
			}
			continue
		}
		if hasLeader(seen.members) || !hasLeader(members) {
			members = seen.members
		}
		if hasLeader(members) && isComplete(members) {
			break
		}
	}
	if members == nil {
		return nil, cmp.Or(failure, errors.New("no job scheduler is known"))
	}
	return members, nil
}

type view struct {
	members []Member
	err     error
}

func (c Client) viewOf(ctx context.Context, api string, delay time.Duration) (seen view) {
	_ = backoff.Sleep(ctx, delay) // if ctx is canceled, Get fails
	seen.err = c.Get(ctx, api, Path, &seen.members)
	return seen
}

// Answered reports whether err is an error response from a scheduler, rather than a failure to connect.
func Answered(err error) bool {
	_, answered := errors.AsType[*leader.StatusError](err)
	return answered
}

// Get reads JSON from the API of one scheduler.
func (c Client) Get(ctx context.Context, api, path string, into any) error {
	u, err := c.Login.Parse(api)
	if err != nil {
		return fmt.Errorf("job scheduler's %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	answer, err := c.Login.Send(ctx, u, leader.Request{Method: http.MethodGet, Path: path})
	if err != nil {
		return fmt.Errorf("no job scheduler answers at %s: %w", u.Host, err)
	}
	body, err := leader.Read(answer)
	if err == nil {
		err = json.Unmarshal(body, into)
	}
	if err != nil {
		return fmt.Errorf("ask the job scheduler at %s: %w", u.Host, err)
	}
	return nil
}

func hasLeader(members []Member) bool {
	return slices.ContainsFunc(members, func(m Member) bool { return m.Role == Leader })
}

// isComplete returns false if an answer may lack the members' Settings. That happens during an upgrade, because an old scheduler
// drops that field when it passes on the reports of newer ones.
func isComplete(members []Member) bool {
	versions := map[string]bool{}
	for _, m := range members {
		if m.Settings != nil {
			return true
		}
		versions[m.Version] = true
	}
	delete(versions, "") // those that don't answer
	return len(versions) <= 1
}

// AwaitJoined waits until the group has a leader and the scheduler with the given Raft address has joined. A scheduler
// has joined once it can vote and has the teams and the uploads. If ctx ends first, the error says what was missing.
func (c Client) AwaitJoined(ctx context.Context, all team.Schedulers, raft string) error {
	return c.await(ctx, all, raft, func(m *Member) error {
		switch {
		case m == nil:
			return fmt.Errorf("the job schedulers don't list %s yet", raft)
		case m.Role != Leader && m.Role != Follower:
			return fmt.Errorf("the job scheduler at %s hasn't joined: %s", raft, cmp.Or(m.Problem, "it's still copying the jobs"))
		case m.SharedTeams && m.Teams == "":
			return fmt.Errorf("the job scheduler at %s doesn't have the teams yet; see its log", raft)
		case m.CopyingUploads:
			return fmt.Errorf("the job scheduler at %s is still copying the jobs' uploads", raft)
		}
		return nil
	})
}

// AwaitLeft waits until the remaining schedulers have a leader and have removed the member with the given Raft address.
// After that, it's safe to stop the removed member.
func (c Client) AwaitLeft(ctx context.Context, remaining team.Schedulers, raft string) error {
	return c.await(ctx, remaining, raft, func(m *Member) error {
		if m != nil {
			return fmt.Errorf("the job scheduler at %s is still a member: %s", raft, cmp.Or(m.Problem, "the others haven't removed it yet"))
		}
		return nil
	})
}

// await polls until the group has a leader and check succeeds. It calls check with the member at the Raft address, or nil if none.
func (c Client) await(ctx context.Context, ask team.Schedulers, raft string, check func(*Member) error) error {
	for last := error(nil); ; {
		members, err := c.Members(ctx, apisOf(ask)...)
		if err == nil {
			err = check(find(members, raft))
		}
		if err == nil && hasLeader(members) {
			return nil
		}
		if ctx.Err() == nil {
			last = cmp.Or(err, errors.New("the job schedulers have no leader; see `mezzo job scheduler members`"))
		}
		if err := backoff.Sleep(ctx, 200*time.Millisecond); err != nil {
			return cmp.Or(last, err)
		}
	}
}

func find(members []Member, raft string) *Member {
	if n := slices.IndexFunc(members, func(m Member) bool { return m.Address == raft }); n >= 0 {
		return &members[n]
	}
	return nil
}
