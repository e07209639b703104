//go:build unix

package launcher

import (
	"fmt"
	"log/slog"
	"sync"
	"syscall"
	"time"
)

const (
	// maxWaiting is how many signals may wait to be sent to one container.
	maxWaiting = 32
	// signalsAtOnce is how many signals can be in flight to one principal's containers. Each wakes up threads that compete with the agent.
	signalsAtOnce = 4
	// signalTurn is how long a signal keeps its turn. It's short because the grace periods of the waiting containers are already running.
	signalTurn = 10 * time.Millisecond
)

// signalQueue sends a container's signals in the background and in order. A principal's containers take turns.
type signalQueue struct {
	mu      sync.Mutex
	waiting []queuedSignal // not yet sent; the first one is being sent
}

type queuedSignal struct {
	signal syscall.Signal
	send   func(syscall.Signal) error
}

// add queues a signal. When the container's turn comes, the queue calls send to deliver it.
func (q *signalQueue) add(l *Launcher, c *container, s syscall.Signal, send func(syscall.Signal) error) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == maxWaiting {
		return fmt.Errorf("%d signals are already waiting", maxWaiting)
	}
	if q.waiting = append(q.waiting, queuedSignal{s, send}); len(q.waiting) > 1 {
		return nil
	}
	l.spawn(func() {
		for next, more := (queuedSignal{s, send}), true; more; next, more = q.next() {
			done, _ := l.signaling.takeBriefly(l.ctx, c, signalsAtOnce, signalTurn) // if the launcher is closed, send goes ahead
			err := next.send(next.signal)
			if done(); err != nil {
				l.complain(c, "signal not delivered", slog.String("signal", next.signal.String()), slog.Any("error", err))
			}
		}
	})
	return nil
}

// next removes the signal that was sent, and returns the next one, if there is one.
func (q *signalQueue) next() (_ queuedSignal, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.waiting = q.waiting[1:]; len(q.waiting) == 0 {
		return queuedSignal{}, false
	}
	return q.waiting[0], true
}
