package plugin

import (
	"math/rand/v2"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
)

// This file decides when a plugin is started, when it's restarted, and when to raise an alarm. It's a pure state machine, without a clock,
// processes or goroutines, and imports only the standard library.

// The back-off doubles from leastBackoff to mostBackoff. It's shortened at random by up to a quarter, so that the agents of a cluster
// don't restart their plugins in step.
const (
	leastBackoff = 100 * time.Millisecond
	mostBackoff  = 30 * time.Second
	// settledAfter is how long a plugin must be ready before its earlier failures are forgotten.
	settledAfter = time.Minute
)

type lifeEvent uint8

const (
	// eventStarted means that a process was started and configured.
	eventStarted lifeEvent = iota + 1
	// eventEnded means that the process ended, didn't start, rejected its configuration, or was killed for not answering.
	eventEnded
	// eventWaited means that the last action's Wait has elapsed.
	eventWaited
	// eventReplaced means that another process, which is ready, has replaced the current one.
	eventReplaced
	// eventStop means that the plugin is no longer needed.
	eventStop
)

type lifeAction struct {
	// Start tells the caller to start the process.
	Start bool
	// Wait is how long the caller should wait before it sends eventWaited. Zero means don't send the event, and cancel any earlier wait.
	Wait time.Duration
	// Alarm means that the plugin has just become Failed.
	Alarm bool
	// Kill tells the caller to kill what is left of the process.
	Kill bool
}

// lifecycle supervises one plugin. It is not safe for concurrent use.
type lifecycle struct {
	state    State
	restarts int
	ends     int // consecutive failures, since the plugin last stayed ready for settledAfter
	readyAt  time.Time
	random   *rand.Rand
}

// newLifecycle returns a lifecycle in state Starting. The caller must start the first process.
func newLifecycle(random *rand.Rand) *lifecycle {
	return &lifecycle{state: report.Starting, random: random}
}

// State returns the current state.
func (m *lifecycle) State() State { return m.state }

// Restarts returns how many times the process has been restarted.
func (m *lifecycle) Restarts() int { return m.restarts }

// Step handles an event and returns what to do. It ignores an event that makes no sense in the current state.
func (m *lifecycle) Step(now time.Time, event lifeEvent) lifeAction {
	if m.state == report.Stopping {
		return lifeAction{}
	}
	switch event {
	case eventStop:
		m.state = report.Stopping
		return lifeAction{Kill: true}
	case eventStarted:
		if m.state == report.Starting {
			m.state, m.readyAt = report.Ready, now
		}
		return lifeAction{}
	case eventReplaced:
		m.state, m.readyAt, m.ends = report.Ready, now, 0
		return lifeAction{}
	case eventEnded:
		return m.ended(now)
	case eventWaited:
		if m.state == report.BackingOff || m.state == report.Failed {
			m.state = report.Starting
			m.restarts++
			return lifeAction{Start: true}
		}
	}
	return lifeAction{}
}

func (m *lifecycle) ended(now time.Time) lifeAction {
	switch m.state {
	case report.Ready:
		if now.Sub(m.readyAt) >= settledAfter {
			m.ends = 0
		}
	case report.Starting:
	default:
		return lifeAction{}
	}
	full := mostBackoff
	if m.ends < 16 {
		full = min(mostBackoff, leastBackoff<<m.ends)
	}
	m.ends++
	action := lifeAction{Kill: true, Wait: full - time.Duration(m.random.Int64N(int64(full/4)))}
	m.state = report.BackingOff
	if full == mostBackoff {
		m.state = report.Failed
		// Raise the alarm once, not after each further attempt.
		action.Alarm = m.ends == firstFailed
	}
	return action
}

// firstFailed is how many failures in a row make a plugin Failed. That's when the back-off, which doubles each time, hits mostBackoff.
const firstFailed = 10
