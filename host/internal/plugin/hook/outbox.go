package hook

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	"github.com/mezzo-cluster/mezzo/internal/turn"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const (
	// maxStatusDelay is how long a status update waits for its turn and for all hooks together.
	maxStatusDelay = 5 * time.Second
	// statusesAtOnce is how many of a principal's updates can be at the hooks at a time. If a hook handles updates one by one, other
	// principals wait behind that many.
	statusesAtOnce = 32
)

// Outbox lets the hooks change status updates on their way to the master. Updates wait for the hooks at the same time, so delays don't add
// up. It is safe for concurrent use.
type Outbox struct {
	decorate func(ctx context.Context, framework string, s *mesos.TaskStatus) error
	log      *slog.Logger
	warning  rate.Sometimes
	turns    turn.Lines

	mu sync.Mutex
	// last has a channel for each framework, which is closed once its latest message has been sent. The key "" is for other messages.
	last map[string]chan struct{}
}

// NewOutbox returns an outbox for an agent's hooks.
func NewOutbox(hooks Chain, log *slog.Logger) *Outbox {
	return &Outbox{decorate: hooks.DecorateStatus, log: log, warning: rate.Sometimes{Interval: time.Minute}}
}

// Add calls send in the background, once the hooks have changed the message. Messages stay in order, with two exceptions:
//   - Status updates and executor exits don't wait for those of other frameworks.
//   - The agent's own messages, except Unregister, don't wait for status updates and executor exits. Everything later waits for
//     the agent's messages, so one tenant's backlog would delay everybody. Register may overtake updates because they're for an
//     earlier connection.
func (o *Outbox) Add(msg *linkv1.ToMaster, send func(*linkv1.ToMaster)) {
	framework := cmp.Or(msg.GetUpdate().GetFrameworkId(), msg.GetExecutorExited().GetFrameworkId())
	wait, done := o.join(framework, msg.GetUnregister() != nil)
	go func() {
		defer done()
		u := msg.GetUpdate()
		if u == nil {
			wait()
			send(msg)
			return
		}
		// The data can be megabytes long and is resent every second. Hooks don't need it, so don't copy it until they're done.
		status, data := cutData(u.GetStatus())
		status, err := o.change(u, status)
		if err != nil {
			o.warning.Do(func() { o.log.Warn("status updates sent without the changes of a hook", "error", err) })
		}
		wait()
		changed := proto.CloneOf(u)
		changed.Status = append(append(changed.Status[:0], status...), data...)
		send(&linkv1.ToMaster{Body: &linkv1.ToMaster_Update{Update: changed}})
	}()
}

// join queues a message behind those of its framework and those without a framework. With behindAll, it waits for all earlier messages.
// wait blocks until the message may be sent. Call done after sending it.
func (o *Outbox) join(framework string, behindAll bool) (wait, done func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	sent, before := make(chan struct{}), []chan struct{}{o.last[""], o.last[framework]}
	if behindAll || o.last == nil {
		before, o.last = slices.Collect(maps.Values(o.last)), map[string]chan struct{}{}
	}
	o.last[framework] = sent
	wait = func() {
		for _, earlier := range before {
			if earlier != nil {
				<-earlier
			}
		}
	}
	return wait, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		if close(sent); o.last[framework] == sent {
			delete(o.last, framework)
		}
	}
}

// change applies the hooks to u's encoded status. It returns a status even with an error, but some or all changes are then missing.
func (o *Outbox) change(u *linkv1.StatusUpdate, status []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), maxStatusDelay)
	defer cancel()
	// Without the prefixes, a framework could take a principal's turns by using that principal's name as its ID.
	line := "principal " + string(u.GetPrincipal())
	if len(u.GetPrincipal()) == 0 {
		line = "framework " + u.GetFrameworkId()
	}
	done, err := o.turns.Take(ctx, line, statusesAtOnce)
	if err != nil {
		return status, fmt.Errorf("wait behind other updates of %.100q: %w", line, err)
	}
	defer done()
	s := &mesos.TaskStatus{}
	if err := proto.Unmarshal(status, s); err != nil {
		return status, err
	}
	missed := o.decorate(ctx, u.GetFrameworkId(), s)
	changed, err := proto.Marshal(s)
	if err != nil {
		return status, errors.Join(missed, err)
	}
	return changed, missed
}

// cutData splits an encoded status into its data field and the rest. data shares the status's memory.
func cutData(status []byte) (rest, data []byte) {
	const dataField = 3
	for f := protofield.Scan(status); f.Next(); {
		if f.Number == dataField {
			before := len(status) - len(f.Rest()) - len(f.Whole)
			return slices.Concat(status[:before], f.Rest()), f.Whole
		}
	}
	return status, nil
}

// Flush waits until all messages that were added have been sent.
func (o *Outbox) Flush() {
	wait, done := o.join("", true)
	defer done()
	wait()
}
