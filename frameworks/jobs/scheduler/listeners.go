package scheduler

import (
	"context"
	"slices"
	"sync"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// eventBuffer is how many events a listener can fall behind.
const eventBuffer = 2048

type listeners struct {
	mu  sync.Mutex
	all []chan *job.Event
}

// add returns a channel that receives events until ctx ends. If this scheduler isn't the leader, the channel is closed immediately.
// The leader check runs under the lock. Otherwise, a leader that is stepping down could miss the new channel and leave it open.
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
