package discovery

import (
	"path"
	"strings"

	"github.com/miekg/dns"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
)

// View is the network that a client connects from, which determines the addresses that work for the client.
type View int

const (
	// Outside is the view of clients that aren't on the "cluster" network. They get the agent's address and any forwarded ports.
	Outside View = iota
	// Inside is the view from the "cluster" network, where containers have their own addresses and ports.
	Inside
)

// ViewOf returns the view of a task.
func ViewOf(t *job.Task) View {
	if t.OnCluster() {
		return Inside
	}
	return Outside
}

// asker is the sender of a DNS query. The zero value is a client that nothing is known about.
type asker struct {
	view View
	// job is empty unless the asker is a task. machine is the address of its agent, if that is known.
	job, machine string
	// task is the task ID that the asker has sent.
	task string
	// relative is set if the asker has left out the team's domain.
	relative bool
	// follows is set if the asker's resolver redirects the address of an ended instance to another instance.
	follows bool
	// ownTeam is set if the asker is a task that asks for a name of its own team.
	ownTeam bool
}

// askerOf returns the team's task that has sent a signed query.
func (d *Directory) askerOf(query *dns.Msg) (a asker) {
	_, a.relative = taskdns.Relative.In(query)
	_, a.follows = taskdns.Follow.In(query)
	id, _ := taskdns.Asker.In(query)
	a.task = id
	state, _ := d.Store.State(d.Team)
	if i := state.InstanceOfTask(id); i != nil {
		a.job, a.machine, a.view = i.Job, i.Address, ViewOf(state.Job(i.Job).TaskOf(i))
	} else if j := state.Job(job.NameOfInstance(id)); j != nil { // a follower's store can be behind
		a.job, a.view = j.Name, ViewOf(&j.Spec().Task)
	}
	return a
}

// isRemote reports whether an endpoint's address is valid only on another machine. On the asker's machine, it may lead elsewhere.
func (a asker) isRemote(e Endpoint) bool {
	return a.job != "" && e.behind != "" && e.behind != a.machine
}

// marathonDomain is where Mesos-DNS has the names of Marathon's apps.
const marathonDomain = ".marathon.mesos"

// findInGroup resolves a relative name in the asker's own group, or else in the nearest enclosing group. For shop/web,
// db means shop/db, or else the jobs in shop with the alias db. This applies only on the "cluster" network.
func (a asker) findInGroup(state *job.State, dnsName string) []*job.Job {
	if !a.relative || a.view != Inside {
		return nil
	}
	for group := path.Dir(a.job); group != "."; group = path.Dir(group) {
		jobs := namedOrAliased(state.JobInDNS(dnsName+"."+job.DNSName(group)), state.JobsWithAlias(group, dnsName))
		if len(jobs) > 0 {
			return jobs
		}
	}
	return nil
}

// find returns the job with a DNS name, or nil. Unlike findInGroup, it doesn't resolve the name relative to the asker's group.
func (a asker) find(state *job.State, dnsName string) *job.Job {
	if app, found := strings.CutSuffix(dnsName, marathonDomain); found && a.relative {
		return findApp(state, app)
	}
	return state.JobInDNS(dnsName)
}

// findAll is like find, but also knows the aliases of jobs without a group.
func (a asker) findAll(state *job.State, dnsName string) []*job.Job {
	var aliased []*job.Job
	if a.relative && a.view == Inside {
		aliased = state.JobsWithAlias(".", dnsName)
	}
	return namedOrAliased(a.find(state, dnsName), aliased)
}

// namedOrAliased returns the named job, or else the jobs that have its name as an alias. The aliases apply only if named is nil
// or stopped. That way, a user who may deploy only some of a team's jobs can't use an alias to take another job's requests.
func namedOrAliased(named *job.Job, aliased []*job.Job) []*job.Job {
	if named == nil || named.Stopped && len(aliased) > 0 {
		return aliased
	}
	return []*job.Job{named}
}

// findApp returns the job for a Mesos-DNS name, or nil. The app /shop/db is db.shop or db-shop.
func findApp(state *job.State, name string) *job.Job {
	if j := state.JobInDNS(name); j != nil || !strings.Contains(name, "-") {
		return j
	}
	for _, j := range state.Jobs() {
		if len(j.Name) == len(name) && strings.ReplaceAll(job.DNSName(j.Name), ".", "-") == name {
			return j
		}
	}
	return nil
}
