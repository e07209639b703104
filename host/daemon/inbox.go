package daemon

import (
	"cmp"
	"context"
	"math"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// A turn is how much of a principal's messages goes to the state machine at a time: messagesPerTurn launches, or many more of the other
// messages, or the shutdown of one framework.
const (
	messagesPerTurn = 64
	launchWeight    = 16
	turnWeight      = messagesPerTurn * launchWeight
)

// inbox passes the master's messages to the agent's loop. When they come faster than the agent handles them, principals take
// turns, so that a flood delays mostly its sender. Messages about the same framework stay in order, and nothing overtakes
// a message about the whole agent or an offer operation. Operations don't wait for a turn: the master limits their number, and allows none on
// the resources of a launch. The zero value is ready.
type inbox struct {
	mu       sync.Mutex
	straight int // the weight of what went straight to the loop; after turnWeight, principals take turns

	queues     map[string]*queue // by principal, or by framework if it has none
	frameworks map[string]*queue // by ID
	described  map[string]*queue // by encoded FrameworkInfo, to save decoding it
}

// queue holds a principal's waiting messages.
type queue struct {
	waiting []*letter
	updates map[string]*letter // by framework: the UpdateFramework that waits
	spent   int                // the weight of what was posted in this turn
}

// letter is a message with the function that posts it. It's zero if a later one has replaced it.
type letter struct {
	msg  *linkv1.ToAgent
	post func()
}

// add calls post when it's the message's turn. It may change the message, or drop it in favor of a later one.
func (in *inbox) add(loop *agentLoop, msg *linkv1.ToAgent, post func()) {
	in.mu.Lock()
	defer in.mu.Unlock()
	var q *queue
	switch run, framework := firstLaunch(msg), frameworkIn(msg); {
	case run == nil && framework == "":
		if msg.GetPing() == nil && msg.GetApplyOperation() == nil && msg.GetAcknowledgeOperation() == nil {
			in.postAll()
		}
	case in.straight < turnWeight:
		if in.straight += weightOf(msg); in.straight >= turnWeight {
			in.queues, in.frameworks, in.described = map[string]*queue{}, map[string]*queue{}, map[string]*queue{}
			go in.takeTurns(loop)
		}
	case run != nil:
		q = in.queueFor(run.GetFrameworkInfo())
	default:
		if q = in.frameworks[framework]; q == nil {
			if f := loop.State().Framework(framework); f != nil { // otherwise, the agent has next to nothing of it
				q = in.queueOf(framework, f.Principal)
			}
		}
	}
	if q == nil {
		post()
		return
	}
	q.add(&letter{msg, post})
	q.post(turnWeight)
}

func weightOf(msg *linkv1.ToAgent) int {
	switch {
	case firstLaunch(msg) != nil, msg.GetUpdateFramework() != nil:
		return launchWeight
	case msg.GetShutdownFramework() != nil:
		return turnWeight
	}
	return 1
}

// add queues a message. A framework's description is large and can be sent any number of times, so only the latest one waits.
func (q *queue) add(l *letter) {
	q.waiting = append(q.waiting, l)
	u := l.msg.GetUpdateFramework()
	if u == nil {
		return
	}
	if old := q.updates[u.GetFrameworkId()]; old != nil {
		u.Subscribed = u.GetSubscribed() || old.msg.GetUpdateFramework().GetSubscribed()
		*old = letter{}
	}
	q.updates[u.GetFrameworkId()] = l
}

// flush posts all waiting messages.
func (in *inbox) flush() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.postAll()
}

func (in *inbox) postAll() {
	for _, q := range in.queues {
		q.post(math.MaxInt)
	}
}

// post posts the oldest messages until the principal has spent a weight in this turn.
func (q *queue) post(weight int) {
	for len(q.waiting) > 0 && q.spent < weight {
		l := q.waiting[0]
		q.waiting[0], q.waiting = nil, q.waiting[1:]
		if l.msg == nil {
			continue
		}
		delete(q.updates, l.msg.GetUpdateFramework().GetFrameworkId())
		q.spent += weightOf(l.msg)
		l.post()
	}
}

func (in *inbox) queueFor(encoded []byte) *queue {
	if q := in.described[string(encoded)]; q != nil {
		return q
	}
	var info mesos.FrameworkInfo
	_ = proto.Unmarshal(encoded, &info) // the state machine reports that
	q := in.queueOf(info.GetId().GetValue(), info.GetPrincipal())
	in.described[string(encoded)] = q
	return q
}

func (in *inbox) queueOf(framework, principal string) *queue {
	whose := cmp.Or(principal, framework)
	if in.queues[whose] == nil {
		in.queues[whose] = &queue{updates: map[string]*letter{}}
	}
	in.frameworks[framework] = cmp.Or(in.frameworks[framework], in.queues[whose]) // another principal may have the ID by now
	return in.frameworks[framework]
}

// takeTurns posts some messages of each principal whenever the agent has caught up, until none are left or the loop has stopped.
func (in *inbox) takeTurns(loop *agentLoop) {
	for more := true; more && loop.Settle(context.Background()) == nil; {
		more = in.turn()
	}
}

// turn begins the next turn. It returns false, and stops taking turns, if the last one was empty.
func (in *inbox) turn() (more bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	clear(in.described) // descriptions are large, and a flood may go on for long
	for _, q := range in.queues {
		more = more || q.spent > 0
		q.spent = 0
		q.post(turnWeight)
	}
	if !more {
		in.straight, in.queues, in.frameworks, in.described = 0, nil, nil, nil
	}
	return more
}

// firstLaunch returns the first task that a message launches, or nil.
func firstLaunch(msg *linkv1.ToAgent) *linkv1.RunTask {
	if group := msg.GetRunGroup().GetTasks(); len(group) > 0 {
		return group[0]
	}
	return msg.GetRunTask()
}

// frameworkIn returns the ID of the framework that a message is about, unless it's a launch.
func frameworkIn(msg *linkv1.ToAgent) string {
	return cmp.Or(msg.GetAcknowledge().GetFrameworkId(), msg.GetKillTask().GetFrameworkId(), msg.GetMessage().GetFrameworkId(),
		msg.GetShutdownExecutor().GetFrameworkId(), msg.GetShutdownFramework().GetFrameworkId(), msg.GetUpdateFramework().GetFrameworkId())
}
