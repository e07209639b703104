package volume

import (
	"maps"
	"math"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// maxCohort limits the size of a cohort (jobs that share local volumes), because cohortOf runs again for each waiting job in it.
const maxCohort = 64

// maxAmount caps each job's need, so that a cohort's total can't overflow. It's more than any agent has.
const maxAmount = math.MaxInt64 / (maxCohort * job.MaxCount)

// AddUser registers a job as a user of the local volumes in its current version.
func (vs *Volumes) AddUser(j *job.Job) {
	for _, name := range localNames(j.Spec()) {
		if vs.users[name] == nil {
			vs.users[name] = map[string]*job.Job{}
		}
		vs.users[name][j.Name] = j
	}
}

// RemoveUser undoes AddUser. Call it before the current version changes.
func (vs *Volumes) RemoveUser(j *job.Job) {
	for _, name := range localNames(j.Spec()) {
		if delete(vs.users[name], j.Name); len(vs.users[name]) == 0 {
			delete(vs.users, name)
		}
	}
}

func localNames(s *job.Spec) (names []string) {
	for _, v := range s.Task.Volumes {
		if v.Local() {
			names = append(names, v.Stem())
		}
	}
	return names
}

// cohortOf returns a job's cohort: the job itself, followed by the jobs that share local volumes with it, directly or transitively.
func (vs *Volumes) cohortOf(s *job.Spec) []*job.Spec {
	cohort, seen, searched := []*job.Spec{s}, map[string]bool{s.Name: true}, map[string]bool{}
	for n := 0; n < len(cohort); n++ {
		for _, volume := range localNames(cohort[n]) {
			if searched[volume] {
				continue
			}
			searched[volume] = true
			vs.Look(len(vs.users[volume]))
			for _, name := range slices.Sorted(maps.Keys(vs.users[volume])) {
				if j := vs.users[volume][name]; !seen[name] && !j.Stopped && j.Spec().Type != job.System && len(cohort) < maxCohort {
					cohort, seen[name] = append(cohort, j.Spec()), true
				}
			}
		}
	}
	return cohort
}

// steer limits where a job's first instance can go, if none of the job's local volumes exists yet. The job's whole
// cohort must run on one machine, so steer picks the machine that the cohort already uses. If the cohort has no machine
// yet, steer allows the machines that suit all of the cohort's jobs.
func (vs *Volumes) steer(claims []*Claim, s *job.Spec) {
	first := slices.IndexFunc(claims, func(cl *Claim) bool { return cl.homes != nil })
	if first < 0 || slices.ContainsFunc(claims, func(cl *Claim) bool { return len(cl.homes)+len(cl.Found) > 0 }) {
		return
	}
	cohort := vs.cohortOf(s)
	if len(cohort) == 1 && together(s) == 1 {
		return
	}
	found, searched := map[fleet.Machine]string{}, map[string]bool{}
	for _, member := range cohort[1:] {
		for _, name := range localNames(member) {
			if other := (&Claim{Volume: job.Volume{Name: name}}); !searched[name] {
				vs.findHomes(other, s)
				maps.Copy(found, other.Found)
				searched[name] = true
			}
		}
	}
	switch len(found) {
	case 0:
		claims[first].suitable = vs.suitableFor(cohort)
	case 1: // use the machine of the jobs that share volumes with this one; if they're already on several machines, any machine will do
		claims[first].Found = found
	}
}

// together returns how many of a job's instances are certain to run on the same agent.
func together(s *job.Spec) int {
	shares := s.Task.HasVolume(func(v job.Volume) bool { return v.Local() && !s.HasSeparate(v) })
	if shares && s.Type == job.Batch {
		return s.AtOnce()
	}
	if shares || slices.ContainsFunc(s.Constraints, func(c job.Constraint) bool { return c.Same && c.Attribute == "hostname" }) {
		return *s.Count
	}
	return min(*s.Count, 1)
}

// suitableFor returns the machines that meet the constraints of all jobs in a cohort, and have room for all those jobs.
// If no such machine has room, it checks only the constraints. An empty result means that any machine is allowed.
func (vs *Volumes) suitableFor(cohort []*job.Spec) map[fleet.Machine]bool {
	var rules []fleet.Rule
	var need fleet.Need
	for _, s := range cohort {
		if len(s.Roles) > 0 || s.Task.Resident() { // Agent.Free doesn't include the reserved resources that such jobs use
			return nil
		}
		one := fleet.NeedOf(&s.Task)
		for n, amount := range one.Amounts {
			need.Amounts[n] += min(amount, maxAmount) * resource.Scalar(min(together(s), job.MaxCount))
		}
		rules, need.Ports = append(rules, vs.fleet.RulesOf(s)...), append(need.Ports, one.Ports...)
	}
	vs.Look(len(vs.fleet.Agents) * (1 + len(rules) + len(need.Ports)))
	matching, roomy := map[fleet.Machine]bool{}, map[fleet.Machine]bool{}
	for _, a := range vs.fleet.Agents {
		if a.Closed || a.Draining || a.Refusal != "" || vs.fleet.Leaving(a.ID) || fleet.Mismatch(rules, a) != "" {
			continue
		}
		if matching[a.Machine()] = true; a.Free.Lacks(&need) == "" {
			roomy[a.Machine()] = true
		}
	}
	if len(roomy) > 0 {
		return roomy
	}
	return matching
}

// Suits reports whether a machine suits the job and all jobs that share local volumes with it, since they must run on one machine.
func (cl *Claim) Suits(m fleet.Machine) bool { return len(cl.suitable) == 0 || cl.suitable[m] }
