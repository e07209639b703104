// Package supervise decides when a plugin is started, when it's restarted, and when to raise an alarm. It's a pure
// state machine, without a clock, processes or goroutines, and imports only the standard library.
package supervise

import (
	"math/rand/v2"
	"time"
)

// State is the state of a plugin.
type State string

const (
	// Starting means that a process is being started and configured.
	Starting State = "starting"
	// Ready means that the process answers calls.
	Ready State = "ready"
	// BackingOff means that the process ended or didn't start, and will be started again after a pause.
	BackingOff State = "backing_off"
	// Failed means that the process keeps ending. It's still started again from time to time.
	Failed State = "failed"
	// Stopping means that the plugin is being stopped for good.
	Stopping State = "stopping"
)

// The back-off doubles from Least to Most. It's shortened at random by up to a quarter, so that the agents of a cluster
// don't restart their plugins in step.
const (
	Least = 100 * time.Millisecond
	Most  = 30 * time.Second
	// Settled is how long a plugin must be ready before its earlier failures are forgotten.
	Settled = time.Minute
)

// Event is something that happened to a plugin.
type Event uint8

const (
	// Started means that a process was started and configured.
	Started Event = iota + 1
	// Ended means that the process ended, didn't start, rejected its configuration, or was killed because it didn't
	// answer.
	Ended
	// Waited means that the time of the last action's Wait has passed.
	Waited
	// Replaced means that another process, which is ready, has replaced the current one.
	Replaced
	// Stop means that the plugin is no longer needed.
	Stop
)

// Action says what to do now.
type Action struct {
	// Start means: start the process.
	Start bool
	// Wait is how long to wait until the event Waited. Zero means no such event; it cancels an earlier one.
	Wait time.Duration
	// Alarm means that the plugin has just become Failed.
	Alarm bool
	// Kill means: kill what is left of the process.
	Kill bool
}

// Machine supervises one plugin. It is not safe for concurrent use.
type Machine struct {
	state    State
	restarts int
	ends     int // failures in a row, since the plugin was last ready for long enough
	readyAt  time.Time
	random   *rand.Rand
}

// New returns a machine in state Starting. The caller must start the first process.
func New(random *rand.Rand) *Machine { return &Machine{state: Starting, random: random} }

// State returns the current state.
func (m *Machine) State() State { return m.state }

// Restarts returns how often the process was started again.
func (m *Machine) Restarts() int { return m.restarts }

// Step handles an event and returns what to do. It ignores an event that makes no sense in the current state.
func (m *Machine) Step(now time.Time, event Event) Action {
	if m.state == Stopping {
		return Action{}
	}
	switch event {
	case Stop:
		m.state = Stopping
		return Action{Kill: true}
	case Started:
		if m.state == Starting {
			m.state, m.readyAt = Ready, now
		}
		return Action{}
	case Replaced:
		m.state, m.readyAt, m.ends = Ready, now, 0
		return Action{}
	case Ended:
		return m.ended(now)
	case Waited:
		if m.state == BackingOff || m.state == Failed {
			m.state = Starting
			m.restarts++
			return Action{Start: true}
		}
	}
	return Action{}
}

func (m *Machine) ended(now time.Time) Action {
	switch m.state {
	case Ready:
		if now.Sub(m.readyAt) >= Settled {
			m.ends = 0
		}
	case Starting:
	default:
		return Action{}
	}
	full := Most
	if m.ends < 16 {
		full = min(Most, Least<<m.ends)
	}
	m.ends++
	action := Action{Kill: true, Wait: full - time.Duration(m.random.Int64N(int64(full/4)))}
	m.state = BackingOff
	if full == Most {
		m.state = Failed
		// Raise the alarm once, not after each further attempt.
		action.Alarm = m.ends == firstFailed
	}
	return action
}

// firstFailed is the number of failures in a row at which the back-off reaches Most: Least<<9 is longer.
const firstFailed = 10
