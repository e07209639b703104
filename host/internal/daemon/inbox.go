package daemon

import (
	"cmp"
	"container/list"
	"context"
	"maps"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// In each turn, a principal can pass messages with a total weight of turnWeight to the state machine. That is messagesPerTurn small tasks or
// framework updates, fewer large ones, one framework shutdown, or many more of the other messages.
const (
	messagesPerTurn = 64
	launchWeight    = 16
	bytesPerWeight  = 256 // a task with 10,000 labels is 50 KB, and takes the agent a hundred times as long as a small one
	turnWeight      = messagesPerTurn * launchWeight
)

// inbox passes the master's messages to the agent's loop. When they come faster than the agent handles them, principals take
// turns, so that a flood mostly delays its sender. Messages about the same framework stay in order. Other messages don't wait for a turn,
// and nothing overtakes them. That's safe for a drain, because it also ends the tasks that arrive after it. It's safe for offer operations, because
// the master limits their number, and allows none on the resources of a launch. The zero value is ready.
type inbox struct {
	mu       sync.Mutex
	straight int // the total weight of the messages posted directly; once it reaches turnWeight, principals take turns

	queues     map[string]*queue // by principal, or by framework if it has none
	frameworks map[string]*queue // by ID
	described  map[string]owner  // by encoded FrameworkInfo, to save decoding it
}

// owner is a framework's ID with its principal.
type owner struct{ framework, principal string }

// queue holds a principal's waiting messages.
type queue struct {
	waiting list.List                // of letters
	updates map[string]*list.Element // by framework: the waiting UpdateFramework
	acks    map[ackKey]bool
	orders  link.Orders
	spent   int // the total weight of the messages posted in this turn
}

// ackKey identifies an acknowledgement. It's zero for other messages.
type ackKey struct{ framework, task, uuid string }

func ackIn(msg *linkv1.ToAgent) ackKey {
	m := msg.GetAcknowledge()
	return ackKey{m.GetFrameworkId(), m.GetTaskId(), string(m.GetUuid())}
}

// letter is a message with the function that posts it.
type letter struct {
	msg       *linkv1.ToAgent
	framework string
	post      func()
}

// add calls post when it's the message's turn. It may change the message, or drop it in favor of another one.
func (in *inbox) add(loop *agentLoop, msg *linkv1.ToAgent, post func()) {
	in.mu.Lock()
	defer in.mu.Unlock()
	var q *queue
	run, framework := msg.FirstLaunch(), frameworkIn(msg)
	switch {
	case run == nil && framework == "":
	case in.straight < turnWeight:
		if in.straight += weightOf(msg); in.straight >= turnWeight {
			in.queues, in.frameworks, in.described = map[string]*queue{}, map[string]*queue{}, map[string]owner{}
			go in.takeTurns(loop)
		}
	case run != nil:
		o := in.ownerIn(run.GetFrameworkInfo())
		q, framework = in.queueOf(o), o.framework
	default:
		if q = in.frameworks[framework]; q == nil {
			if f := loop.State().Framework(framework); f != nil { // otherwise, the agent has almost no state for it
				q = in.queueOf(owner{framework, f.Principal})
			}
		}
	}
	if q == nil {
		post()
		return
	}
	q.add(letter{msg, framework, post})
	q.post()
}

func weightOf(msg *linkv1.ToAgent) int {
	switch {
	case msg.FirstLaunch() != nil, msg.GetUpdateFramework() != nil:
		return launchWeight*max(len(msg.GetRunGroup().GetTasks()), 1) + proto.Size(msg)/bytesPerWeight
	case msg.GetShutdownFramework() != nil:
		return turnWeight
	}
	return 1
}

// add queues a message. Tenants can repeat messages any number of times, so add merges repeats to keep them from piling up. It keeps
// only the latest description of each framework.
func (q *queue) add(l letter) {
	ack := ackIn(l.msg)
	if q.acks[ack] || q.orders.Merge(l.msg, q.waiting.Len()) {
		return
	}
	if l.msg.GetAcknowledge() != nil {
		q.acks[ack] = true
	}
	at, u := q.waiting.PushBack(l), l.msg.GetUpdateFramework()
	if u == nil {
		return
	}
	if old := q.updates[u.GetFrameworkId()]; old != nil {
		u.Subscribed = q.take(old).msg.GetUpdateFramework().GetSubscribed() || u.GetSubscribed()
	}
	q.updates[u.GetFrameworkId()] = at
}

// take removes a message from the queue.
func (q *queue) take(at *list.Element) letter {
	l, _ := q.waiting.Remove(at).(letter)
	delete(q.updates, l.msg.GetUpdateFramework().GetFrameworkId())
	delete(q.acks, ackIn(l.msg))
	q.orders.Forget(l.msg)
	return l
}

// disconnect empties the inbox when the connection has ended. Waiting launches could delay the next registration for a long time, so it
// drops them and their KILLs, as if the network had lost them. It posts the rest: a new master wouldn't repeat a KILL or a teardown.
func (in *inbox) disconnect() {
	in.mu.Lock()
	defer in.mu.Unlock()
	dropped := map[[2]string]bool{} // by framework and task
	for _, q := range in.queues {
		for q.waiting.Len() > 0 {
			l := q.take(q.waiting.Front())
			_, _, tasks := l.msg.Launches()
			for _, task := range tasks {
				dropped[[2]string{l.framework, task}] = true
			}
			if k := l.msg.GetKillTask(); len(tasks) == 0 && (k == nil || !dropped[[2]string{l.framework, k.GetTaskId()}]) {
				l.post()
			}
		}
	}
}

// post posts the oldest messages until the total posted in this turn reaches turnWeight.
func (q *queue) post() {
	for q.waiting.Len() > 0 && q.spent < turnWeight {
		l := q.take(q.waiting.Front())
		q.spent += weightOf(l.msg)
		l.post()
	}
}

func (in *inbox) ownerIn(encoded []byte) owner {
	o, ok := in.described[string(encoded)]
	if !ok {
		var info mesos.FrameworkInfo
		_ = proto.Unmarshal(encoded, &info) // the state machine reports the error
		o = owner{info.GetId().GetValue(), info.GetPrincipal()}
		in.described[string(encoded)] = o
	}
	return o
}

// queueOf returns the queue for a framework's messages. If the framework's ID has a new owner, its waiting messages move to the new owner's queue.
// That way they stay in order, and the two principals don't share a queue.
func (in *inbox) queueOf(o owner) *queue {
	whose := cmp.Or(o.principal, o.framework)
	if in.queues[whose] == nil {
		in.queues[whose] = &queue{updates: map[string]*list.Element{}, acks: map[ackKey]bool{}}
	}
	q := in.queues[whose]
	if old := in.frameworks[o.framework]; old != nil && old != q {
		old.move(o.framework, q)
	}
	in.frameworks[o.framework] = q
	return q
}

// move moves a framework's messages to the end of another queue.
func (q *queue) move(framework string, to *queue) {
	for at := q.waiting.Front(); at != nil; {
		next := at.Next()
		if l, _ := at.Value.(letter); l.framework == framework {
			to.add(q.take(at))
		}
		at = next
	}
}

// takeTurns posts some messages of each principal whenever the agent has caught up, until none are left or the loop has stopped.
func (in *inbox) takeTurns(loop *agentLoop) {
	for more := true; more && loop.Settle(context.Background()) == nil; {
		more = in.turn()
	}
}

// turn begins the next turn. It returns false, and stops taking turns, if nothing was posted in the previous turn.
func (in *inbox) turn() (more bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	clear(in.described) // descriptions are large, and a flood may go on for long
	maps.DeleteFunc(in.frameworks, func(_ string, q *queue) bool { return q.waiting.Len() == 0 })
	for _, q := range in.queues {
		more = more || q.spent > 0
		q.spent = 0
		q.post()
	}
	if !more {
		in.straight, in.queues, in.frameworks, in.described = 0, nil, nil, nil
	}
	return more
}

// frameworkIn returns the ID of the framework that a message is about, unless it's a launch.
func frameworkIn(msg *linkv1.ToAgent) string {
	return cmp.Or(msg.GetAcknowledge().GetFrameworkId(), msg.GetKillTask().GetFrameworkId(), msg.GetMessage().GetFrameworkId(),
		msg.GetShutdownExecutor().GetFrameworkId(), msg.GetShutdownFramework().GetFrameworkId(), msg.GetUpdateFramework().GetFrameworkId())
}
