package web

import (
	"context"
	"sync"
	"time"
)

// keepIndex is how long the census index keeps running after the last page closes. It matches the length of the index's history.
const keepIndex = time.Hour

// demand runs the UI's search index (census.Index) only while the UI is in use, because the index costs time and memory for every task.
type demand struct {
	wanted chan struct{} // has a value if the index should start

	mu    sync.Mutex
	pages int
	stop  context.CancelFunc // nil unless the index is running
	idle  *time.Timer        // nil unless the index is running with no page open
}

func (d *demand) run(ctx context.Context, follow func(context.Context)) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.wanted:
		}
		following, stop := context.WithCancel(ctx)
		d.change(func() { d.stop = stop })
		follow(following)
		stop()
	}
}

// watch registers an open page until leave is called.
func (d *demand) watch() (leave func()) {
	d.change(func() { d.pages++ })
	return func() { d.change(func() { d.pages-- }) }
}

func (d *demand) change(edit func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if edit(); d.idle != nil {
		d.idle.Stop()
		d.idle = nil
	}
	switch {
	case d.pages > 0 && d.stop == nil:
		select {
		case d.wanted <- struct{}{}:
		default:
		}
	case d.pages == 0 && d.stop != nil:
		d.idle = time.AfterFunc(keepIndex, func() { d.change(d.stopIfUnused) })
	}
}

func (d *demand) stopIfUnused() {
	if d.pages == 0 && d.stop != nil {
		d.stop()
		d.stop = nil
		select {
		case <-d.wanted: // drop a signal from a page that opened while the index was starting
		default:
		}
	}
}
