package agent

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// maxChunk is the approximate size limit for one message of a registration, in bytes.
const maxChunk = linkv1.MaxPrompt / 2

// A principal pays for a framework's description once, but each agent with a task reports it. After a failover, the copies could add up to
// gigabytes. So once a registration has fullDescriptions bytes of a principal's descriptions, it has only a brief version of each further one
// that is longer than usualDescription.
const fullDescriptions, usualDescription = 16 << 10, 512

// register asks the master to register the agent, or to take it back with all its tasks. It's repeated on the same
// connection only after a refusal. Otherwise, the master could read a late repeat as if the tasks that it has launched
// since then were missing. If the master doesn't answer, the agent reconnects after the ping timeout.
func (a *Agent) register() {
	if a.link.conn == "" || a.link.registered || a.syncs.pending != 0 || a.exit != nil {
		return
	}
	r := a.newRegistration()
	for _, f := range a.sortedFrameworks() {
		if f.terminating {
			f.unreported = true
			continue
		}
		a.budget.Then(func() { r.addFramework(f) })
		loop.Each(a.budget, sortedKeys(f.current), func(id string) {
			m := &linkv1.Executor{FrameworkId: f.id, ExecutorInfo: f.current[id].info, Proof: f.current[id].proof}
			c := r.room(proto.Size(m))
			c.Executors = append(c.Executors, m)
		})
		loop.Each(a.budget, f.sortedTasks(), func(t *task) {
			m := t.linkMessage()
			c := r.room(proto.Size(m))
			c.Tasks = append(c.Tasks, m)
		})
	}
	loop.Each(a.budget, sortedKeys(a.operations), func(key string) {
		if o := a.operations[key]; o.waits() && !o.named && o.conversion.ReservedSource().IsEmpty() {
			return // no framework expects an update, and it doesn't affect quotas
		}
		m := a.operations[key].linkMessage()
		c := r.room(proto.Size(m))
		c.Operations = append(c.Operations, m)
	})
	a.budget.Then(func() {
		r.chunk.Last = true
		r.send()
	})
}

// registerLater tries again some time after a refusal.
func (a *Agent) registerLater() {
	wait := a.link.backoff.Next()
	// Wait between half of the backoff and all of it, so that agents don't all register with a new master at once.
	a.setTimer(TimerID{Kind: TimerRegister}, wait-time.Duration(a.cfg.Random.Int64N(int64(wait/2))))
}

// registration describes the agent and everything on it. It's sent in chunks.
type registration struct {
	a     *Agent
	chunk *linkv1.Register // the one being filled
	size  int
	// described is the size of the frameworks' descriptions so far, by principal.
	described map[string]int
}

func (a *Agent) newRegistration() *registration {
	a.link.total, a.link.disagrees = a.total, false
	a.link.totals++
	a.link.refusal = a.refusalForMaster()
	first := &linkv1.Register{
		AgentInfo: a.encodedInfo(), Version: a.cfg.Version, HttpAddress: a.link.advertised, TaskUser: a.cfg.TaskUser, TotalNumber: a.link.totals,
		Refusal: a.link.refusal,
	}
	if !a.reserved.IsEmpty() || !a.revocable.IsEmpty() || len(a.providers.subscribed) > 0 {
		first.TotalResources = encodeAll(a.total)
	}
	for _, c := range a.cfg.Capabilities {
		first.AgentCapabilities = append(first.AgentCapabilities, encode(&mesos.AgentInfo_Capability{Type: c.Enum()}))
	}
	return &registration{a: a, chunk: first, size: proto.Size(first), described: map[string]int{}}
}

func (r *registration) addFramework(f *framework) {
	info := f.info
	if f.brief != nil && r.described[f.principal] >= fullDescriptions {
		info = f.brief
	}
	r.described[f.principal] += len(info)
	c := r.room(len(info))
	c.FrameworkInfos = append(c.FrameworkInfos, info)
}

// room returns a chunk with room for n more bytes. If the present chunk is full, it's sent.
func (r *registration) room(n int) *linkv1.Register {
	if r.size+n > maxChunk {
		r.send()
		r.chunk, r.size = &linkv1.Register{}, 0
	}
	r.size += n
	return r.chunk
}

func (r *registration) send() {
	r.a.send(&linkv1.ToMaster{Body: &linkv1.ToMaster_Register{Register: r.chunk}})
}

func (t *task) linkMessage() *linkv1.Task {
	state, statuses := t.reportable()
	m := &linkv1.Task{
		FrameworkId: t.framework().id,
		TaskInfo:    t.info,
		ExecutorId:  t.executor.id,
		LatestState: int32(state),
		Statuses:    linkv1.BriefStatuses(t.id, statuses[max(0, len(statuses)-keptUpdates):]),
		Proof:       t.proof,
	}
	if u := t.stream.first(); u != nil && !t.withheld {
		m.StatusUpdateState, m.StatusUpdateUuid = int32(u.state), u.uuid
	}
	return m
}
