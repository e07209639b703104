package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const (
	// auditTimeout is how long a daemon may take to search its files.
	auditTimeout = 30 * time.Second
	// listTimeout limits the time spent listing the daemons. Listing fails if there's no leader, but the search can
	// still go on, because each daemon answers for itself.
	listTimeout = 6 * time.Second
)

// auditAnswer is the output of `mezzo audit -o json`.
type auditAnswer struct {
	Records []audit.Record `json:"records"`
	// More is set if older records also match, but were left out because of the limit.
	More bool `json:"more"`
	// Complete is set if all daemons have answered.
	Complete bool          `json:"complete"`
	Daemons  []auditSource `json:"daemons"`
	Warnings []string      `json:"warnings"`
}

// auditSource is a daemon that was queried. Oldest, OldestOverflow and Lost are copied from audit.Result.
type auditSource struct {
	audit.Daemon

	Error          string    `json:"error,omitempty"`
	Oldest         time.Time `json:"oldest,omitzero"`
	OldestOverflow time.Time `json:"oldest_overflow,omitzero"`
	Lost           int       `json:"lost,omitempty"`
}

// auditCall is a search request to one daemon. Name is the daemon's address.
type auditCall struct {
	audit.Daemon

	guessed bool // the address is only a guess, so there may be no daemon there
	result  audit.Result
	err     error
}

// searchAudit asks all masters and schedulers. It returns an error if none has answered.
func searchAudit(ctx context.Context, c *client.Client, schedulers string, params url.Values, limit int) (*auditAnswer, error) {
	a := &auditAnswer{Records: []audit.Record{}, Complete: true, Warnings: []string{}}
	masters := a.findMasters(ctx, c)
	calls := append(masters, a.findSchedulers(ctx, c, schedulers, masters)...)
	var asking sync.WaitGroup
	for _, call := range calls {
		asking.Go(func() { call.err = call.ask(ctx, c, params) })
	}
	asking.Wait()
	if !slices.ContainsFunc(calls, func(call *auditCall) bool { return call.err == nil }) {
		if len(calls) == 0 {
			return nil, errors.New(strings.Join(a.Warnings, " "))
		}
		return nil, fmt.Errorf("search the audit records of the %s %s: %w", calls[0].Kind, calls[0].Name, calls[0].err)
	}
	for _, call := range calls {
		a.add(call)
	}
	if !slices.ContainsFunc(a.Daemons, func(s auditSource) bool { return s.Kind == audit.Scheduler }) {
		a.Warnings = append(a.Warnings, "No job scheduler was found. If the cluster has one, name it with --scheduler.")
	}
	latest, more := audit.Latest(a.Records, limit)
	a.Records, a.More = latest, a.More || more
	return a, nil
}

func (a *auditAnswer) add(call *auditCall) {
	r := call.result
	_, answered := errors.AsType[*leader.StatusError](call.err)
	switch {
	case call.err != nil && call.guessed && !answered:
	case call.err != nil:
		_, address, isURL := strings.Cut(call.Name, "://")
		if isURL {
			call.Name = address
		}
		a.Complete, a.Daemons = false, append(a.Daemons, auditSource{Daemon: call.Daemon, Error: cli.FirstLine(call.err.Error())})
	case !slices.ContainsFunc(a.Daemons, call.isSameAs):
		a.Daemons = append(a.Daemons, auditSource{Daemon: r.Daemon, Oldest: r.Oldest, OldestOverflow: r.OldestOverflow, Lost: r.Lost})
		a.Records, a.More = append(a.Records, r.Records...), a.More || r.More
	}
}

// isSameAs reports whether the call reached the given daemon. This detects a daemon that was queried at two different addresses.
func (call *auditCall) isSameAs(s auditSource) bool {
	return s.Error == "" && s.Daemon == call.result.Daemon && s.Oldest.Equal(call.result.Oldest)
}

func (a *auditAnswer) mayMiss(format string, args ...any) {
	a.Complete, a.Warnings = false, append(a.Warnings, cli.FirstLine(fmt.Sprintf(format, args...)))
}

// findMasters returns a call for each master in the group. If the group can't be listed, it uses the masters that the user named.
func (a *auditAnswer) findMasters(ctx context.Context, c *client.Client) (calls []*auditCall) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	add := func(address string) {
		calls = append(calls, &auditCall{Daemon: audit.Daemon{Kind: audit.Master, Name: address}})
	}
	var members []raftstore.Member
	if err := c.GetJSON(ctx, nil, "/masters", &members); err != nil {
		a.mayMiss("Masters may be missing, because they can't be listed: %v", err)
		named, _ := c.Client.Masters(ctx) // the warning above covers this error
		for _, u := range named {
			add(u.String())
		}
	}
	if len(members) == 1 { // a lone master's advertised address may be unreachable from here, as through an SSH tunnel
		add(c.Last().String())
		return calls
	}
	for _, m := range members {
		add(cmp.Or(m.HTTP, m.Raft))
	}
	return calls
}

// findSchedulers returns a call for each job scheduler. It finds them by asking known schedulers for their group's members. It starts
// from the addresses that the user gave. Without those, it tries the masters' list of schedulers, and then the masters' own hosts.
func (a *auditAnswer) findSchedulers(ctx context.Context, c *client.Client, named string, masters []*auditCall) (calls []*auditCall) {
	ctx, cancel := context.WithTimeout(ctx, 2*listTimeout)
	defer cancel()
	schedulers := group.Client{Login: c.Client}
	apis := strings.Fields(strings.ReplaceAll(named, ",", " "))
	if len(apis) == 0 {
		listing, cancel := context.WithTimeout(ctx, listTimeout)
		defer cancel()
		apis, _ = schedulers.Listed(listing) // on error, guess
	}
	guessed := len(apis) == 0
	if guessed {
		apis = besideMasters(c, masters)
	}
	members, err := schedulers.Members(ctx, apis...)
	if err != nil && !guessed {
		a.mayMiss("Job schedulers may be missing, because they can't be listed: %v", err)
	}
	if len(members) > 1 {
		apis, guessed = nil, false
		for _, m := range members {
			calls = append(calls, &auditCall{Daemon: audit.Daemon{Kind: audit.Scheduler, Name: cmp.Or(m.API, m.Address)}})
			if m.API == "" {
				calls[len(calls)-1].err = errors.New("it's unavailable (see `mezzo job scheduler members`)")
			}
		}
	}
	for _, api := range apis {
		calls = append(calls, &auditCall{Daemon: audit.Daemon{Kind: audit.Scheduler, Name: api}, guessed: guessed})
	}
	return calls
}

// besideMasters guesses the schedulers' addresses by combining each master's host with the schedulers' default port.
func besideMasters(c *client.Client, masters []*auditCall) (apis []string) {
	for _, m := range masters {
		if u, err := c.Parse(m.Name); err == nil {
			apis = append(apis, net.JoinHostPort(u.Hostname(), group.DefaultPort))
		}
	}
	slices.Sort(apis)
	return slices.Compact(apis)
}

func (call *auditCall) ask(ctx context.Context, c *client.Client, params url.Values) error {
	u, err := c.Parse(call.Name)
	if err = cmp.Or(call.err, err); err != nil {
		return err
	}
	path := audit.MasterPath
	if call.Kind == audit.Scheduler {
		path = audit.SchedulerPath
	}
	ctx, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	answer, err := c.Send(ctx, u, leader.Request{Method: http.MethodGet, Path: path + "?" + params.Encode()})
	if err != nil {
		return err
	}
	body, err := leader.Read(answer)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, &call.result)
}
