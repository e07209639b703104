package transfer

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// companions returns a volume plus the volumes that must move with it, because an instance uses them together on the same machine.
func (ts *Transfers) companions(r *job.LocalVolume) []*job.LocalVolume {
	group, m := []*job.LocalVolume{r}, ts.fleet.Locate(r.At)
	for n := 0; n < len(group); n++ {
		for _, u := range ts.usersOf(group[n : n+1]) {
			e := ts.cache.Jobs[u.Job]
			if e == nil || blockOf(&e.Job, group[n].Name).Name == "" {
				continue
			}
			for _, v := range e.Spec().Task.Volumes {
				if other := ts.records.On(v.NameFor(u.Index), m); v.Local() && other != nil && other.InService() && !slices.Contains(group, other) {
					group = append(group, other)
				}
			}
		}
	}
	return group
}

// usersOf returns the users of the volumes. If a volume has no stored record yet, its users are index 0 of each job that declares it.
func (ts *Transfers) usersOf(group []*job.LocalVolume) (users []volume.User) {
	for _, r := range group {
		if r.Key != "" {
			users = append(users, ts.volumes.UsersOf(r)...)
			continue
		}
		for _, j := range ts.volumes.Naming(r.Name) {
			users = append(users, volume.User{Job: j.Name, Index: 0})
		}
	}
	return slices.DeleteFunc(users, func(u volume.User) bool { return u.Job == volume.Unused })
}

// target returns the agent where an operation makes its copies.
func (ts *Transfers) target(group []*job.LocalVolume, request job.VolumeRequest) (*fleet.Agent, error) {
	own := ts.records.Reachable(group[0].At)
	// If the instance has other volumes on this volume's machine, the new copy must stay on that machine, too.
	tied := own != nil && request.Kind != job.MoveVolume && !ts.records.Lost(group[0]) && len(ts.companions(group[0])) > 1
	switch {
	case !request.Kind.Replaces():
		return own, nil
	case own != nil && request.To == own.Host && request.Kind == job.MoveVolume:
		return nil, fmt.Errorf("the volume %s is on %s already", group[0].Name, own.Host)
	case own != nil && request.To == own.Host:
		return own, nil
	case tied && request.To != "":
		return nil, fmt.Errorf("the jobs of the volume %s have other volumes on %s; first move them all with `mezzo job volume move`", group[0].Name, own.Host)
	case tied:
		return own, nil
	case request.To != "":
		return ts.named(group, request)
	}
	if a := ts.besideOthers(group[0]); a != nil {
		return a, nil
	}
	if own != nil && ts.fleet.Usable(own.ID) {
		return own, nil
	}
	return ts.roomiest(group, request.Kind)
}

func (ts *Transfers) named(group []*job.LocalVolume, request job.VolumeRequest) (*fleet.Agent, error) {
	host := request.To
	err := fmt.Errorf("the cluster has no agent with the host name %.200q; `mezzo agents` shows them", host)
	for _, at := range ts.placers.Vacancies() {
		if at.Agent.Host != host {
			continue
		}
		if err = ts.suits(group, at, request.Kind); err == nil {
			return at.Agent, nil
		}
	}
	return nil, err
}

// besideOthers returns a usable agent that has one of the other volumes of r's instance, or nil. After a machine dies,
// an instance's volumes are restored one by one, and they must all end up on the same machine.
func (ts *Transfers) besideOthers(r *job.LocalVolume) *fleet.Agent {
	for _, u := range ts.usersOf([]*job.LocalVolume{r}) {
		e := ts.cache.Jobs[u.Job]
		if e == nil {
			continue
		}
		for _, v := range e.Spec().Task.Volumes {
			a := ts.fleet.AgentAt(ts.volumes.HomeOf(u, v))
			if v.Local() && a != nil && ts.fleet.Usable(a.ID) && !ts.occupied(r, a) {
				return a
			}
		}
	}
	return nil
}

// roomiest returns the suitable agent with the most free memory.
func (ts *Transfers) roomiest(group []*job.LocalVolume, kind job.OperationKind) (*fleet.Agent, error) {
	sites := ts.placers.Vacancies()
	slices.SortStableFunc(sites, func(a, b *placement.Site) int {
		return cmp.Compare(b.Room.Amounts[fleet.Mem], a.Room.Amounts[fleet.Mem])
	})
	var first error
	for _, at := range sites {
		err := ts.suits(group, at, kind)
		if err == nil {
			return at.Agent, nil
		}
		first = cmp.Or(first, err)
	}
	return nil, fmt.Errorf("no machine can take the volume %s: %w", group[0].Name, cmp.Or(first, errors.New("the cluster has no agents")))
}

// occupied reports whether an agent has a different volume with the same name as r.
func (ts *Transfers) occupied(r *job.LocalVolume, a *fleet.Agent) bool {
	other := ts.records.On(r.Name, a.Machine())
	return other != nil && other.Key != r.Key && ts.exists(other)
}

// suits returns an error if the volumes can't be placed on the site's agent, or their jobs couldn't run there.
func (ts *Transfers) suits(group []*job.LocalVolume, at *placement.Site, kind job.OperationKind) error {
	a := at.Agent
	if !ts.fleet.Usable(a.ID) {
		return fmt.Errorf("%s is disconnected, deactivated, leaving or refusing tasks", a.Host)
	}
	for _, r := range group {
		if ts.occupied(r, a) && (kind != job.AdoptVolume || !ts.records.On(r.Name, a.Machine()).Unexpected) {
			return fmt.Errorf("%s has another volume %s", a.Host, r.Name)
		}
	}
	checked := map[string]bool{}
	for _, u := range ts.usersOf(group) {
		if e := ts.cache.Jobs[u.Job]; e != nil && !checked[u.Job] && blockOfAny(&e.Job, group) {
			checked[u.Job] = true
			if why := ts.misfit(&e.Job, group[0], at); why != "" {
				return fmt.Errorf("the job %s couldn't run on %s: %s", u.Job, a.Host, why)
			}
		}
	}
	return nil
}

func blockOfAny(j *job.Job, group []*job.LocalVolume) bool {
	return slices.ContainsFunc(group, func(r *job.LocalVolume) bool { return blockOf(j, r.Name).Name != "" })
}

// misfit says why a job's instances couldn't follow a volume to an agent, or returns "".
func (ts *Transfers) misfit(j *job.Job, r *job.LocalVolume, at *placement.Site) string {
	s := j.Spec()
	switch {
	case r.Key != "" && s.Type == job.System:
		return "it's a system job, so each machine has its own volume"
	case r.Key != "" && s.Task.Resident():
		return "it also has persistent volumes, which can't move"
	case s.Type != job.Service || j.Stopped: // the job can wait for room
		if why := fleet.Mismatch(ts.fleet.RulesOf(s), at.Agent); why != "" {
			return "that is an agent " + why
		}
		return ""
	}
	peers, _ := job.Split(ts.cache.Jobs[j.Name].Instances, func(i *job.Instance) bool {
		return job.Live(i) && ts.fleet.Locate(i.Home()) != ts.fleet.Locate(r.At)
	})
	if p := ts.placers.ForSpec(s, []*placement.Site{at}, peers); p.BestFor(0) == nil {
		return p.Explain()
	}
	return ""
}
