//go:build linux

package mesh

import (
	"fmt"
	"maps"
	"slices"
)

// finding is something that the operator should know. The masters collect the findings of all agents for `mezzo status`.
type finding struct {
	text string
	// warning is set if the network still works despite the finding.
	warning bool
}

// Report sets a topic's problem, or clears it if err is nil. Every change to the error's text is sent to all agents, so
// the text shouldn't contain counters or timestamps.
func (m *Mesh) Report(topic string, err error) { m.note(topic, err, false) }

// Warn is like Report, for a problem that doesn't stop the network from working.
func (m *Mesh) Warn(topic string, err error) { m.note(topic, err, true) }

func (m *Mesh) note(topic string, err error, warning bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var f finding
	if err != nil {
		f = finding{text: fmt.Sprintf("%.400s", err), warning: warning} // the whole request must fit in maxRequest bytes
	}
	switch {
	case f == m.findings[topic]:
		return
	case err == nil:
		delete(m.findings, topic)
		m.log.Info("a problem of the network has ended", "topic", topic)
	default:
		m.findings[topic] = f
		m.log.Warn("the network has a problem", "topic", topic, "problem", err.Error())
	}
	m.publish.send()
}

// Problems returns what doesn't work on this agent.
func (m *Mesh) Problems() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	problems, _ := m.listFindings()
	return problems
}

func (m *Mesh) listFindings() (problems, warnings []string) {
	for _, topic := range slices.Sorted(maps.Keys(m.findings)) {
		if f := m.findings[topic]; f.warning {
			warnings = append(warnings, f.text)
		} else {
			problems = append(problems, f.text)
		}
	}
	return problems, warnings
}
