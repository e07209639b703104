package daemon

import (
	"cmp"
	"context"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// messagesPerTurn is how many of a principal's messages go to the state machine at a time. It handles them in a few milliseconds.
const messagesPerTurn = 64

// inbox passes the master's messages to the agent's loop. When launches come faster than the loop handles them, principals take
// turns, so that nobody waits behind thousands of tasks. Messages about the same framework stay in order, and nothing overtakes
// a message about the whole agent. The zero value is ready.
type inbox struct {
	mu       sync.Mutex
	launches int // how many went straight to the loop; after messagesPerTurn, further ones wait here

	queues     map[string]*queue // by principal, or by framework if it has none
	frameworks map[string]*queue // by ID
	described  map[string]*queue // by encoded FrameworkInfo, to save decoding it
}

// queue holds the functions that post a principal's waiting messages.
type queue struct{ posts []func() }

// add calls post when it's the message's turn.
func (in *inbox) add(loop *agentLoop, msg *linkv1.ToAgent, post func()) {
	in.mu.Lock()
	defer in.mu.Unlock()
	var q *queue
	switch run, framework := firstLaunch(msg), frameworkIn(msg); {
	case run != nil && in.launches < messagesPerTurn:
		if in.launches++; in.launches == messagesPerTurn {
			in.queues, in.frameworks, in.described = map[string]*queue{}, map[string]*queue{}, map[string]*queue{}
			go in.takeTurns(loop)
		}
	case run != nil:
		q = in.queueFor(run.GetFrameworkInfo())
	case framework != "":
		q = in.frameworks[framework]
	case msg.GetPing() == nil && msg.GetAcknowledgeOperation() == nil:
		in.postAll()
	}
	if q == nil {
		post()
		return
	}
	q.posts = append(q.posts, post)
}

// flush posts all waiting messages.
func (in *inbox) flush() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.postAll()
}

func (in *inbox) postAll() {
	for _, q := range in.queues {
		q.post(len(q.posts))
	}
}

// post posts the oldest messages, and reports whether there were any.
func (q *queue) post(most int) bool {
	now := q.posts[:min(most, len(q.posts))]
	for _, post := range now {
		post()
	}
	clear(now)
	q.posts = q.posts[len(now):]
	return len(now) > 0
}

func (in *inbox) queueFor(encoded []byte) *queue {
	if q := in.described[string(encoded)]; q != nil {
		return q
	}
	var info mesos.FrameworkInfo
	_ = proto.Unmarshal(encoded, &info) // the state machine reports that
	id := info.GetId().GetValue()
	whose := cmp.Or(info.GetPrincipal(), id)
	if in.queues[whose] == nil {
		in.queues[whose] = &queue{}
	}
	q := cmp.Or(in.frameworks[id], in.queues[whose]) // another principal may have the ID by now
	in.frameworks[id], in.described[string(encoded)] = q, q
	return q
}

// takeTurns posts some messages of each principal whenever the loop has caught up, until none are left or the loop has stopped.
func (in *inbox) takeTurns(loop *agentLoop) {
	for more := true; more && loop.Settle(context.Background()) == nil; {
		more = in.turn()
	}
}

func (in *inbox) turn() (posted bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	clear(in.described) // descriptions are large, and a flood may go on for long
	for _, q := range in.queues {
		posted = q.post(messagesPerTurn) || posted
	}
	if !posted {
		in.launches, in.queues, in.frameworks, in.described = 0, nil, nil, nil
	}
	return posted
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
