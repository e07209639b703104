package rollout

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
)

// Daemon names a daemon, as `mezzo status` does.
type Daemon struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
}

// survey is what the daemons report at one moment.
type survey struct {
	machines map[string]*Machine
	// The daemons in down don't answer. Those in apart answer, but were set up by hand, or are of an earlier release.
	down, apart []Daemon
	// problems are those of the masters and the job schedulers.
	problems map[Daemon][]string
}

func takeSurvey(ctx context.Context, c *client.Client) (*survey, error) {
	s := &survey{machines: map[string]*Machine{}, problems: map[Daemon][]string{}}
	for _, read := range []func(context.Context, *client.Client) error{s.readMastersAndAgents, s.readSchedulers, s.readMissingAgents} {
		if err := read(ctx, c); err != nil {
			return nil, fmt.Errorf("ask the masters: %w", err)
		}
	}
	withHost := map[string]int{}
	for _, m := range s.machines {
		withHost[m.Host]++
	}
	for _, m := range s.machines {
		m.sharesHost = withHost[m.Host] > 1
	}
	return s, nil
}

func (s *survey) readMastersAndAgents(ctx context.Context, c *client.Client) error {
	var masters []fleet.Master
	if err := c.GetJSON(ctx, nil, "/masters", &masters); err != nil {
		return err
	}
	for _, m := range masters {
		s.problems[Daemon{fleet.MasterKind, m.HTTP}] = m.Problems
	}
	daemons, err := fleet.ReadMachines(ctx, c)
	for _, d := range daemons {
		s.add(d)
	}
	return err
}

func (s *survey) readSchedulers(ctx context.Context, c *client.Client) error {
	schedulers := group.Client{Login: c.Client}
	apis, err := schedulers.Listed(ctx)
	if err != nil {
		return err
	}
	members, err := schedulers.Members(ctx, apis...)
	if err != nil {
		for _, api := range apis {
			s.down = append(s.down, Daemon{fleet.SchedulerKind, api})
		}
	}
	for _, m := range members {
		name, joined := cmp.Or(m.API, m.Address), m.Role == group.Leader || m.Role == group.Follower
		setup := fleet.DaemonSetup{Version: m.Version, Reported: joined && m.Version != "", Revisions: replica.Revisions{Settings: m.Settings}}
		s.add(fleet.DaemonStatus{Kind: fleet.SchedulerKind, Name: name, Leader: m.Role == group.Leader, DaemonSetup: setup})
		if m.CannotRun != "" {
			s.problems[Daemon{fleet.SchedulerKind, name}] = []string{m.CannotRun}
		}
	}
	return nil
}

func (s *survey) readMissingAgents(ctx context.Context, c *client.Client) error {
	inactive, err := c.InactiveAgents(ctx)
	for _, a := range inactive {
		if slices.Contains([]string{"disconnected", "recovering", "unreachable"}, a.State) {
			s.down = append(s.down, Daemon{fleet.AgentKind, cmp.Or(a.Hostname, a.ID)})
		}
	}
	return err
}

func (s *survey) add(d fleet.DaemonStatus) {
	switch {
	case !d.Reported:
		s.down = append(s.down, Daemon{d.Kind, d.Name})
	case d.Settings == nil:
		s.apart = append(s.apart, Daemon{d.Kind, d.Name})
	default:
		m := cmp.Or(s.machines[d.Settings.Machine], &Machine{ID: d.Settings.Machine, Host: d.Settings.Host})
		m.Daemons = append(m.Daemons, d)
		s.machines[m.ID] = m
	}
}

func (s *survey) sorted() []*Machine {
	return slices.SortedFunc(maps.Values(s.machines), func(a, b *Machine) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.ID, b.ID))
	})
}

// daemon returns a machine's daemon of a kind, or nil if it doesn't answer.
func (s *survey) daemon(m *Machine, kind string) *fleet.DaemonStatus {
	if now := s.machines[m.ID]; now != nil {
		return now.Daemon(kind)
	}
	return nil
}

func (s *survey) problemsOf(m *Machine) (problems []string) {
	for _, d := range m.Daemons {
		problems = append(problems, s.problems[Daemon{d.Kind, d.Name}]...)
	}
	return problems
}

// checkProblems returns an error if a machine has a problem that it didn't have before.
func (s *survey) checkProblems(machines []*Machine, before *survey) error {
	for _, m := range machines {
		if problem := firstNew(s.problemsOf(m), before.problemsOf(m)); problem != "" {
			return fmt.Errorf("on %s: %s", m, problem)
		}
	}
	return nil
}

func firstNew(problems, known []string) string {
	if i := slices.IndexFunc(problems, func(problem string) bool { return !slices.Contains(known, problem) }); i >= 0 {
		return problems[i]
	}
	return ""
}
