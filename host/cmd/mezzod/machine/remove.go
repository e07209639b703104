package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/internal/api/members"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

const byHostname = "The masters know an unreachable agent only by its host name and its ID, not by its address."

// target lists the cluster's daemons on the machine being removed. It has several agents if the machine rejoined under new agent IDs.
type target struct {
	masters    []raftstore.Member
	schedulers []team.Address
	agents     []members.Holder
}

// Remove takes another machine out of the cluster, whether or not that machine is running. The name argument is the
// machine's host name, address or agent ID. The client must be logged in as an administrator.
func Remove(ctx context.Context, c *client.Client, name string, o LeaveOptions) (Departure, error) {
	all, err := survey(ctx, c)
	if err != nil {
		return Departure{}, err
	}
	t, err := all.find(name)
	if err != nil {
		return Departure{}, err
	}
	explanation, err := t.plan(ctx, c, name)
	if err == nil {
		err = o.Confirm(explanation)
	}
	if err != nil {
		return Departure{}, err
	}
	// Remove the master last, because a retry of the command needs the master's entry to find the machine's other daemons.
	for _, a := range t.agents {
		if err := removeAgent(ctx, c, a); err != nil {
			return Departure{}, err
		}
	}
	for _, s := range t.schedulers {
		if err := removeScheduler(ctx, c, s.Raft); err != nil {
			return Departure{}, err
		}
	}
	for _, m := range t.masters {
		if err := removeMaster(ctx, c, m.Raft); err != nil {
			return Departure{}, err
		}
	}
	return Departure{Changed: true}, nil
}

// survey returns all masters, job schedulers and agents.
func survey(ctx context.Context, c *client.Client) (all target, _ error) {
	if err := c.GetJSON(ctx, nil, "/masters", &all.masters); err != nil {
		return all, fmt.Errorf("list the masters: %w", err)
	}
	if err := c.GetJSON(ctx, nil, members.CertificatesPath, &all.agents); err != nil {
		return all, fmt.Errorf("list the agents: %w", err)
	}
	listed, err := editSchedulers(ctx, c, "list the job schedulers", slices.Clone) // the edit changes nothing, so this only reads
	all.schedulers = listed.Schedulers
	return all, err
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}

// find returns the daemons that belong to the named machine.
func (t target) find(name string) (found target, _ error) {
	for _, m := range t.masters {
		if name != "" && (m.Hostname == name || hostOf(m.Raft) == name) {
			found.masters = append(found.masters, m)
		}
	}
	for _, s := range t.schedulers {
		host := hostOf(s.Raft)
		if host == name || slices.ContainsFunc(found.masters, func(m raftstore.Member) bool { return hostOf(m.Raft) == host }) {
			found.schedulers = append(found.schedulers, s)
		}
	}
	certificates := map[string]bool{}
	for _, a := range t.agents {
		// An unreachable agent has no known address, so match it to the machine's master by host name.
		beside := a.Address == "" && slices.ContainsFunc(found.masters, func(m raftstore.Member) bool { return m.Hostname == a.Hostname })
		if name != "" && (beside || slices.Contains([]string{a.ID, a.Hostname, hostOf(a.Address)}, name)) {
			found.agents = append(found.agents, a)
			certificates[a.Certificate] = true
		}
	}
	for _, a := range t.agents { // also match by certificate, because a machine can register under any name
		if isRevocable(a.Certificate) && certificates[a.Certificate] && !slices.Contains(found.agents, a) {
			found.agents = append(found.agents, a)
		}
	}
	switch {
	case len(found.masters)+len(found.schedulers)+len(found.agents) == 0:
		return found, fmt.Errorf("the cluster has no machine %q. %s", name, byHostname)
	case len(found.masters) > 1 || len(certificates) > 1:
		return found, fmt.Errorf("%q stands for several machines; pass an address, or the ID of an agent: %s", name, found)
	}
	return found, nil
}

// String lists the daemons.
func (t target) String() string {
	var names []string
	for _, m := range t.masters {
		names = append(names, "the master at "+hostOf(m.Raft))
	}
	for _, s := range t.schedulers {
		names = append(names, "the job scheduler at "+hostOf(s.Raft))
	}
	for _, a := range t.agents {
		names = append(names, fmt.Sprintf("the agent %s (%s)", a.ID, cmp.Or(hostOf(a.Address), "unreachable")))
	}
	return strings.Join(names, ", ")
}

func (t target) plan(ctx context.Context, c *client.Client, name string) (string, error) {
	lines := []string{fmt.Sprintf("%s leaves the cluster, with %s.", name, t)}
	for _, m := range t.masters {
		effect, err := planMasterRemoval(ctx, c, m.Raft)
		if err != nil {
			return "", err
		}
		lines = append(lines, effect...)
	}
	if len(t.agents) == 0 {
		return strings.Join(append(lines, "No agent is known by this name. "+byHostname), "\n"), nil
	}
	if certificate := t.agents[0].Certificate; isRevocable(certificate) {
		lines = append(lines, "The certificate of its agent, "+certificate+", is revoked.")
	} else {
		lines = append(lines, "Its agent didn't join with a token, so its certificate can't be revoked.")
	}
	lines = append(lines,
		"Its tasks count as gone for good, so services start again elsewhere. Make sure that the machine is really down, or can still reach a master.")
	return strings.Join(append(lines, t.explainVolumes(ctx, c)...), "\n"), nil
}

func isRevocable(certificate string) bool {
	const length = len("agent-") + 32
	return strings.HasPrefix(certificate, "agent-") && len(certificate) == length
}

// removeAgent marks an agent as gone, and revokes its certificate.
func removeAgent(ctx context.Context, c *client.Client, a members.Holder) error {
	markGone := func() error {
		_, err := c.Operator(ctx, &operator.Call{
			Type: operator.Call_MARK_AGENT_GONE.Enum(), MarkAgentGone: &operator.Call_MarkAgentGone{AgentId: &mesos.AgentID{Value: &a.ID}},
		})
		return err
	}
	revoke := func() error {
		if !isRevocable(a.Certificate) {
			return nil
		}
		return bootstrap.Revoke(ctx, replica.Client{Masters: c.Client}, a.Certificate)
	}
	// The order matters. If the agent may be running, mark it as gone first, so that the agent is told and ends its tasks.
	// Otherwise, revoke the certificate first, because the registry forgets an agent's certificate once the agent is gone.
	steps := []func() error{revoke, markGone}
	if a.Address != "" {
		slices.Reverse(steps)
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return fmt.Errorf("remove agent %s, with the certificate %q: %w", a.ID, a.Certificate, err)
		}
	}
	return nil
}

func leavePath(raft string) string { return "/masters/leave?master=" + url.QueryEscape(raft) }

// planMasterRemoval explains how removing the master at the given Raft address would affect the quorum. It fails if the
// leader would refuse the removal, which happens if that master is the last one or is needed for a majority.
func planMasterRemoval(ctx context.Context, c *client.Client, raft string) ([]string, error) {
	// A leader that just lost its majority would still approve the removal, so check the quorum first. The check is
	// skipped if the masters can't be listed, as when the policies hide them.
	var all []raftstore.Member
	if c.GetJSON(ctx, nil, "/masters", &all) == nil {
		if summary, works := raftstore.Quorum(all); !works {
			return nil, fmt.Errorf("the masters can't make changes (%s); start the missing ones, or see docs/masters.md#recover-from-a-lost-majority", summary)
		}
	}
	var plan raftstore.Plan
	switch err := c.PostJSON(ctx, nil, leavePath(raft)+"&dry_run=true", &plan); {
	case isGone(err):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("this master can't leave: %w", err)
	}
	return []string{
		plan.Explanation, "Its job scheduler leaves, too. The others have all jobs.",
		"Its keys control the cluster. Only `mezzo cluster leave` on the machine itself erases them; otherwise, run `mezzo cluster rotate`.",
	}, nil
}

func removeMaster(ctx context.Context, c *client.Client, raft string) error {
	// If the leader changes during the request, the new leader may find that the master has already left. That's not an error.
	if err := c.PostJSON(ctx, nil, leavePath(raft), &raftstore.Plan{}); err != nil && !isGone(err) {
		return fmt.Errorf("remove the master at %s: %w", raft, err)
	}
	return nil
}

// removeScheduler removes the job scheduler at the given Raft address from the schedulers' group. Don't stop that
// scheduler until the call returns.
func removeScheduler(ctx context.Context, c *client.Client, raft string) error {
	remaining, err := editSchedulers(ctx, c, "remove scheduler "+raft, func(listed []team.Address) []team.Address {
		return slices.DeleteFunc(listed, func(a team.Address) bool { return a.Raft == raft && len(listed) > 1 })
	})
	if err != nil || len(remaining.Schedulers) == 0 { // a cluster that was set up by hand has no list
		return err
	}
	if remaining.Schedulers[0].Raft == raft {
		return errors.New("its job scheduler is the only one; first let another machine join as a master")
	}
	ctx, cancel := context.WithTimeout(ctx, 4*patience)
	defer cancel()
	return group.Client{Login: c.Client}.AwaitLeft(ctx, remaining, raft)
}
