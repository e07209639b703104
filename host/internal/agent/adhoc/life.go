package adhoc

import (
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
)

// maxFailure limits the reason why a container never started, in bytes. Nobody is charged for it, and each byte can take six in the record.
const maxFailure = 1 << 10

// End is how a container ended. It's part of the records.
type End struct {
	At time.Time `json:"at"`
	// WaitStatus is nil if it isn't known.
	WaitStatus *int `json:"wait_status,omitempty"`
	// Failure says why the container never started.
	Failure string `json:"failure,omitempty"`
	// Limitation is the first limit that the container reached, or nil.
	Limitation *containerizer.Limitation `json:"limitation,omitempty"`
}

// Life follows a container's events. It is safe for concurrent use.
type Life struct {
	started, ended, cleaned milestone
	end                     End // no longer changes once ended is reached
}

func newLife() *Life {
	return &Life{started: make(milestone), ended: make(milestone), cleaned: make(milestone)}
}

// Ended returns a channel that is closed when the container has ended.
func (l *Life) Ended() <-chan struct{} { return l.ended }

// End returns how the container ended, or nil if it hasn't.
func (l *Life) End() *End {
	if !l.ended.reached() {
		return nil
	}
	return &l.end
}

// advance handles an event up to the container's end.
func (l *Life) advance(event containerizer.Event) {
	if l.ended.reached() {
		return
	}
	switch e := event.(type) {
	case containerizer.Started:
		l.started.reach()
	case containerizer.Limited:
		if l.end.Limitation == nil {
			l.end.Limitation = &e.Limitation
		}
	case containerizer.Failed:
		l.end.At, l.end.Failure = time.Now(), "Failed to launch container: "+display.Ends(e.Message, maxFailure)
		l.ended.reach()
	case containerizer.Exited:
		if l.end.At = time.Now(); e.Known {
			l.end.WaitStatus = &e.WaitStatus
		}
		l.ended.reach()
	}
}

// milestone is closed when something has happened. Only one goroutine may call reach.
type milestone chan struct{}

func (m milestone) reach() {
	if !m.reached() {
		close(m)
	}
}

func (m milestone) reached() bool {
	select {
	case <-m:
		return true
	default:
		return false
	}
}
