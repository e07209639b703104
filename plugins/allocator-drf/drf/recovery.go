package drf

import "time"

const (
	// defaultRecoveryFactor applies if agent_recovery_factor isn't set.
	defaultRecoveryFactor = 0.8
	// reconnectTime is how long a running agent may take to leave a dead leader.
	reconnectTime = 15 * time.Second
)

// recovery is the wait for agents after a failover of the master. Until most are back, roles seem to have less than
// they do: they would get more than their limits, and everything would be kept for guarantees that are already met.
type recovery struct {
	expected     int // agents that aren't back yet
	began, until time.Time
	over         bool
}

// paused reports whether offers have to wait for more agents.
func (a *Allocator) paused(now time.Time) bool {
	r := &a.recovery
	if r.began.IsZero() {
		r.began = now
	}
	wait := a.config.RecoveryTimeout
	// With three or four agents, the default fraction needs all of them, but one may have died with the old leader.
	if a.config.AgentRecoveryFactor == nil && r.expected == 1 && len(a.cluster.AgentList) >= 2 {
		wait = min(wait, reconnectTime)
	}
	r.until = r.began.Add(wait)
	r.over = r.over || a.cluster.Quotas.IsEmpty() || !now.Before(r.until) ||
		float64(len(a.cluster.AgentList)) >= a.config.recoveryFactor()*float64(len(a.cluster.AgentList)+r.expected)
	return !r.over
}

func (c Config) recoveryFactor() float64 {
	if c.AgentRecoveryFactor == nil {
		return defaultRecoveryFactor
	}
	return *c.AgentRecoveryFactor
}
