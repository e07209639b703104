package discovery

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// This file resolves member names: INDEX.JOB, tasks.JOB, Compose's PROJECT-SERVICE-NUMBER, and host names. They resolve
// even if the instance isn't ready. A job or an alias with the same name takes precedence.

// allTasks is the first label in tasks.JOB, which resolves to all of a job's instances, as in Docker Swarm.
const allTasks = "tasks"

// likeContainer matches the host names that containers get by default.
var likeContainer = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// match is the result of looking up a member name, such as INDEX.JOB, in one snapshot of the team's state.
type match struct {
	// exists is set if the name is valid, even if it has no instance right now.
	exists    bool
	instances []*job.Instance
	// soon is set if an instance is worth waiting for, because it's about to launch or this follower's store may be behind.
	soon bool
}

// members returns the endpoints for a member name, such as INDEX.JOB, and whether the name exists. The lookup waits briefly
// for an address, because instances that start together look each other up before they have addresses.
func (d *Directory) members(dnsName string, from asker) (endpoints []Endpoint, exists bool) {
	wait := startWait
	if from.relative {
		wait = peerWait
	}
	d.await(wait, func(state *job.State) bool {
		m := from.onlyReached(state, from.match(state, dnsName))
		known, unknown := job.Split(m.instances, func(i *job.Instance) bool {
			return isAddress(i.IP) || len(state.Job(i.Job).TaskOf(i).Networks) == 0
		})
		endpoints, exists = nil, m.exists
		for _, i := range known {
			endpoints = append(endpoints, endpointsOf(state.Job(i.Job), []*job.Instance{i}, from.view)...)
		}
		lacksItself := slices.Contains(unknown, state.InstanceOfTask(from.task))
		return !lacksItself && (len(known) > 0 || len(unknown) == 0 && !m.soon)
	})
	return shuffled(endpoints), exists
}

func (a asker) match(state *job.State, dnsName string) match {
	label, rest, dotted := strings.Cut(dnsName, ".")
	if !dotted {
		return a.matchHost(state, label)
	}
	index, numbered := job.ParseIndex(label)
	if !numbered && label != allTasks {
		return match{}
	}
	j := a.findMembersJob(state, rest)
	switch {
	case j == nil:
		return match{}
	case numbered:
		return a.matchIndex(state, j, index)
	}
	m := match{exists: true}
	for i := range a.instancesOf(state, j) {
		if len(m.instances) < maxRecords && (i.Phase == job.Starting || i.Phase == job.Running) {
			m.instances = append(m.instances, i)
		}
	}
	return m
}

// findMembersJob returns the job for the JOB part of INDEX.JOB or tasks.JOB, or nil. JOB can be an alias if only one
// job has that alias. An alias with a dot is ignored, because it would shadow the hosts of an outside domain.
func (a asker) findMembersJob(state *job.State, dnsName string) *job.Job {
	if !a.ownTeam {
		return state.JobInDNS(dnsName)
	}
	jobs := a.findInGroup(state, dnsName)
	if len(jobs) == 0 {
		jobs = a.findAll(state, dnsName)
	}
	if len(jobs) != 1 || strings.Contains(dnsName, ".") && !strings.HasPrefix(job.DNSName(jobs[0].Name)+".", dnsName+".") {
		return nil
	}
	return jobs[0]
}

// matchIndex picks the instance for an index. During an update, an index can have two instances. An instance that asks
// for its own index always gets itself, so that it can listen on the resulting address.
func (a asker) matchIndex(state *job.State, j *job.Job, index int) match {
	if self := state.InstanceOfTask(a.task); self != nil && self.Job == j.Name && self.Index == index {
		return match{exists: true, instances: []*job.Instance{self}}
	}
	if i := holderOf(state, j, index); i != nil {
		return match{exists: true, instances: []*job.Instance{i}}
	}
	wanted := index < j.Wanted && !j.Stopped
	return match{exists: wanted, soon: wanted}
}

// holderOf returns the instance that an index's name resolves to, or nil.
func holderOf(state *job.State, j *job.Job, index int) (best *job.Instance) {
	for i := range state.InstancesFrom(j.Name, 0) {
		if i.Index == index && (best == nil || cmp.Or(rankOf(i)-rankOf(best), best.Launched.Compare(i.Launched)) < 0) {
			best = i
		}
	}
	return best
}

// rankOf ranks an instance by how likely it is to answer. Lower is better. An instance that is shutting down still gets
// a rank, because it may be handing work to its peers.
func rankOf(i *job.Instance) int {
	return slices.Index([]bool{i.Serving(), i.Phase == job.Draining, i.Phase == job.Running, i.Phase == job.Starting, true}, true)
}

// matchHost looks up a name without dots. Only the team's own tasks can resolve such names.
func (a asker) matchHost(state *job.State, name string) match {
	if !a.ownTeam {
		return match{}
	}
	if j, index := findComposeName(state, name); j != nil {
		return a.matchIndex(state, j, index)
	}
	if j := a.findDispatch(state, name); j != nil {
		return a.matchIndex(state, j, 0)
	}
	found := state.InstancesWithHostname(name, maxRecords)
	return match{exists: len(found) > 0, instances: found, soon: likeContainer.MatchString(name)}
}

// findDispatch returns the run of a parameterized job whose dispatch ID and host name both equal name, or nil. Whoever starts a
// run can choose its ID, and could use that to hijack a host name that unrelated jobs rely on. So the name resolves only for other
// runs of the same parameterized job, and for jobs that may dispatch that job.
func (a asker) findDispatch(state *job.State, name string) *job.Job {
	own := state.Job(a.job)
	if own == nil {
		return nil
	}
	parents := append([]string{own.Spec().DispatchOf}, own.Spec().Task.Dispatches...)
	for _, parent := range parents {
		if j := state.Job(job.DispatchName(parent, name)); j != nil && j.Spec().Task.Hostname == name {
			return j
		}
	}
	return nil
}

// findComposeName returns the job and the index for a Compose container name: shop-db-1 and shop_db_1 are index 0 of shop/db.
func findComposeName(state *job.State, name string) (_ *job.Job, index int) {
	name = strings.ReplaceAll(name, "_", "-")
	end := strings.LastIndexByte(name, '-')
	number, numbered := job.ParseIndex(name[end+1:])
	if !numbered || number == 0 {
		return nil, 0
	}
	for at := range end {
		if name[at] != '-' {
			continue
		}
		if j := state.Job(path.Join(name[:at], name[at+1:end])); j != nil {
			return j, number - 1
		}
	}
	return nil, 0
}

// findExposing looks up a job by DNS name for an asker from another team. It returns nil if there's no such job. The name can also
// be INDEX.JOB, because clustered software redirects clients to individual members.
func (a asker) findExposing(state *job.State, dnsName string) *job.Job {
	j := a.find(state, dnsName)
	label, rest, _ := strings.Cut(dnsName, ".")
	if _, numbered := job.ParseIndex(label); numbered && j == nil {
		return state.JobInDNS(rest)
	}
	return j
}
