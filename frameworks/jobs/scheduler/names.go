package scheduler

import (
	"crypto/rand"
	"net/netip"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Names says how a team's tasks resolve the names of jobs; see package taskdns.
type Names struct {
	// Servers returns the schedulers' DNS addresses, as seen from the given agent address. The field is nil if there are no DNS servers.
	Servers func(agent string) []netip.AddrPort
	// Public is set if other teams may resolve this team's job names. A task on its agent's network gets a resolver
	// only if Public is set, because any other task on that network could query the resolver.
	Public bool
}

// makeDNSKey generates and stores the key that the team's tasks use for DNS queries, unless the key exists.
func (t *Team) makeDNSKey(commit store.Commit) {
	if t.Names.Servers != nil && t.State().DNSKey() == "" {
		_ = commit(t.Name, job.Change{Notes: map[string]string{job.DNSKeyNote: rand.Text()}}) // session.run detects lost leadership
	}
}

// ResolvesNames reports whether a task's network lets it resolve the names of jobs.
func (t *Team) ResolvesNames(task *job.Task) bool {
	return t.Names.Servers != nil && (len(task.Networks) > 0 || t.Names.Public)
}

// withNames sets jobproto.ResolverVariable so that a task can resolve job names. A job that sets the variable itself gets no resolver.
func (t *Team) withNames(l placement.Launch, info *mesos.TaskInfo) *mesos.TaskInfo {
	task, env := &l.Version.Spec.Task, info.GetCommand().GetEnvironment()
	if dropResolverVariable(info) {
		return info
	}
	// If the agent offers port 53, a host-network task gets no resolver. A resolver would stop tasks from listening on 0.0.0.0:53.
	if !t.ResolvesNames(task) || len(task.Networks) == 0 && l.HasPort53 {
		return info
	}
	for n, p := range task.Ports {
		if p.To == 53 || p.To == 0 && l.Instance.Ports[n].Number == 53 { // the resolver would take port 53 from the task
			return info
		}
	}
	if servers := t.Names.Servers(l.Instance.Address); len(servers) > 0 {
		resolver := jobproto.FormatResolver(t.Domain, t.State().DNSKey(), servers)
		env.Variables = append(env.Variables, &mesos.Environment_Variable{Name: new(jobproto.ResolverVariable), Value: &resolver})
	} else {
		t.noNames.Do(func() {
			t.Log.Warn("tasks can't resolve the names of jobs; set task_dns_listen to an address that their agent reaches", "agent", l.Instance.Host)
		})
	}
	return info
}

// dropResolverVariable removes jobproto.ResolverVariable from a task, and reports whether it was set. The agent trusts
// this variable, so a job must not be able to choose its value.
func dropResolverVariable(info *mesos.TaskInfo) (found bool) {
	isResolver := func(assignment string) bool {
		name, _, _ := strings.Cut(assignment, "=")
		found = found || name == jobproto.ResolverVariable
		return name == jobproto.ResolverVariable
	}
	if env := info.GetCommand().GetEnvironment(); env != nil {
		env.Variables = slices.DeleteFunc(env.Variables, func(v *mesos.Environment_Variable) bool { return isResolver(v.GetName()) })
	}
	if docker := info.GetContainer().GetDocker(); docker != nil {
		docker.Parameters = slices.DeleteFunc(docker.Parameters, func(p *mesos.Parameter) bool {
			return (p.GetKey() == "env" || p.GetKey() == "e") && isResolver(p.GetValue())
		})
	}
	return found
}

// NameProblem says why a gang's instances can't resolve each other's names, or returns "".
func (t *Team) NameProblem(s *job.Spec, instances []*job.Instance) string {
	cutOff := func(i *job.Instance) bool { return t.Names.Servers == nil || len(t.Names.Servers(i.Address)) == 0 }
	if !s.Gang || len(s.Task.Networks) == 0 || !slices.ContainsFunc(instances, cutOff) {
		return ""
	}
	return "its agents can't ask the scheduler for the name in MASTER_ADDR: set the scheduler's task_dns_listen to an address that they reach, " +
		"and restart the job"
}

func hasPort53(all []*mesos.Resource) bool {
	return slices.ContainsFunc(all, func(r *mesos.Resource) bool {
		return r.GetName() == "ports" &&
			slices.ContainsFunc(r.GetRanges().GetRange(), func(p *mesos.Value_Range) bool { return p.GetBegin() <= 53 && p.GetEnd() >= 53 })
	})
}
