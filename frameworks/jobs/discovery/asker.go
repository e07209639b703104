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
	// job is empty unless the asker is a task. machine is the address of the task's agent, if known.
	job, machine string
	// task is the task ID that the asker has sent.
	task string
	// own is the asker's task, if known.
	own *job.Task
	// relative is set if the asker has left out the team's domain.
	relative bool
	// follows is set if the asker's resolver can redirect traffic from an instance that has ended to another instance.
	follows bool
	// ownTeam is set if the asker is a task that asks for a name of its own team.
	ownTeam bool
}

// askerOf identifies which of the team's tasks sent a signed query.
func (d *Directory) askerOf(query *dns.Msg) (a asker) {
	_, a.relative = taskdns.Relative.In(query)
	_, a.follows = taskdns.Follow.In(query)
	id, _ := taskdns.Asker.In(query)
	a.task = id
	state, _ := d.Store.State(d.Team)
	if i := state.InstanceOfTask(id); i != nil {
		a.job, a.machine, a.own = i.Job, i.Address, state.Job(i.Job).TaskOf(i)
	} else if j := state.Job(job.NameOfInstance(id)); j != nil { // a follower's store may not have the instance yet
		a.job, a.own = j.Name, &j.Spec().Task
	}
	if a.own != nil {
		a.view = ViewOf(a.own)
	}
	return a
}

// isRemote reports whether an endpoint's address is valid only on another machine. On the asker's machine, the same
// address could belong to a different container.
func (a asker) isRemote(e Endpoint) bool {
	return a.job != "" && e.behind != "" && e.behind != a.machine
}

// marathonDomain is the domain that Mesos-DNS uses for Marathon's apps.
const marathonDomain = ".marathon.mesos"

// findInGroup resolves a relative name for an asker on the "cluster" network. It searches the asker's group, and then each enclosing
// group. For example, if the job shop/web asks for "db", it gets shop/db, or else the jobs in shop that have the alias "db".
// Last, it searches the asker's shared networks.
func (a asker) findInGroup(state *job.State, dnsName string) []*job.Job {
	if !a.relative || a.view != Inside {
		return nil
	}
	for group := path.Dir(a.job); group != "."; group = path.Dir(group) {
		if jobs := a.findIn(state, group, dnsName); len(jobs) > 0 {
			return jobs
		}
	}
	return a.findOnSharedNetworks(state, dnsName)
}

// findIn resolves a short name or an alias in one group.
func (a asker) findIn(state *job.State, group, dnsName string) []*job.Job {
	return a.namedOrAliased(state.JobInDNS(dnsName+"."+job.DNSName(group)), a.aliasedIn(state, group, dnsName))
}

// find returns the job with a DNS name, or nil. Unlike findInGroup, it doesn't resolve the name relative to the asker's group.
func (a asker) find(state *job.State, dnsName string) *job.Job {
	if app, found := strings.CutSuffix(dnsName, marathonDomain); found && a.relative {
		return findApp(state, app)
	}
	return state.JobInDNS(dnsName)
}

// findAll is like find, but it also matches the aliases of top-level jobs.
func (a asker) findAll(state *job.State, dnsName string) []*job.Job {
	var aliased []*job.Job
	if a.relative && a.view == Inside {
		aliased = a.aliasedIn(state, ".", dnsName)
	}
	return a.namedOrAliased(a.find(state, dnsName), aliased)
}

// namedOrAliased prefers a job with the queried name over jobs with that alias, unless the named job is stopped. If
// aliases won, a user who may deploy only some of a team's jobs could use an alias to steal another job's requests.
func (a asker) namedOrAliased(named *job.Job, aliased []*job.Job) []*job.Job {
	if !a.reachesJob(named) || named.Stopped && len(aliased) > 0 {
		return aliased
	}
	return []*job.Job{named}
}

// findApp returns the job for a Mesos-DNS name, or nil. For example, both db.shop and db-shop refer to the app /shop/db.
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
