package scheduler

import (
	"context"
	"slices"
	"sync"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// eventBuffer is how many events a listener can be behind.
const eventBuffer = 2048

// listeners has the channels of those who follow a team's events. It's safe for concurrent use.
type listeners struct {
	mu  sync.Mutex
	all []chan *job.Event
}

// add returns a channel that gets events until ctx ends. If this scheduler isn't the leader, the channel is closed at
// once. add checks that under the lock, so that the end of a session can't miss the channel.
func (ls *listeners) add(ctx context.Context, leads func() bool) <-chan *job.Event {
	events := make(chan *job.Event, eventBuffer)
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if !leads() {
		close(events)
		return events
	}
	ls.all = append(ls.all, events)
	context.AfterFunc(ctx, func() { ls.drop(func(l chan *job.Event) bool { return l == events }) })
	return events
}

// send passes an event on, and drops the listeners that are too far behind.
func (ls *listeners) send(ev *job.Event) {
	ls.drop(func(l chan *job.Event) bool {
		select {
		case l <- ev:
			return false
		default:
			return true
		}
	})
}

func (ls *listeners) drop(which func(chan *job.Event) bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.all = slices.DeleteFunc(ls.all, func(l chan *job.Event) bool {
		if !which(l) {
			return false
		}
		close(l)
		for len(l) > 0 { // a stuck reader could keep these events in memory for a long time
			<-l
		}
		return true
	})
}
