package master

// AuthorizerDown reports that the authorizer doesn't answer. Schedulers and agents can't reconnect without it,
// so the timers that would remove them for staying away are paused.
type AuthorizerDown struct{}

func (AuthorizerDown) subject(*Master) subject { return subject{} }
func (AuthorizerDown) handle(m *Master) {
	if !m.paused {
		m.paused, m.pausedAt = true, m.now.Mono
	}
}

// AuthorizerReady reports that the authorizer answers again. The paused timers continue with the time that they had
// left.
type AuthorizerReady struct{}

func (AuthorizerReady) subject(*Master) subject { return subject{} }
func (AuthorizerReady) handle(m *Master) {
	if !m.paused {
		return
	}
	m.paused = false
	m.downtime += m.now.Mono - m.pausedAt
	m.resumeTimer(TimerRecovery, "")
	m.resumeTimer(TimerRemoval, "")
	m.frameworks.each("", func(f *Framework) { m.resumeTimer(TimerFailover, f.ID) })
	m.agents.each("", func(a *Agent) { m.resumeTimer(TimerReregister, a.ID) })
}

// waitsForAuthorizer reports whether the timer removes somebody for staying away.
func (k TimerKind) waitsForAuthorizer() bool {
	return k == TimerFailover || k == TimerReregister || k == TimerRecovery || k == TimerRemoval
}

func (m *Master) resumeTimer(kind TimerKind, key string) {
	id := TimerID{kind, key}
	if at, set := m.timers[id]; set {
		m.emit(SetTimer{ID: id, After: max(0, at-m.timerClock(kind))})
	}
}
