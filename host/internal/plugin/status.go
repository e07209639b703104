package plugin

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
)

// The types of a plugin's status are in package report, so that commands can read them without linking the plugin host.
type (
	// Status is the state of a plugin, for people.
	Status = report.Status
	// State is where a plugin is in its lifecycle.
	State = report.State
)

// List returns the status of all plugins, in the order in which Start got them.
func (h *Host) List() []Status {
	all := h.all()
	out := make([]Status, len(all))
	for i, p := range all {
		out[i] = p.Status()
	}
	return out
}

// Problems returns a line for each plugin that isn't ready or has a problem, for health reports.
func (h *Host) Problems() []string {
	var problems []string
	for _, s := range h.List() {
		if text := s.Trouble(); text != "" {
			problems = append(problems, text)
		}
	}
	return problems
}

// Status returns the plugin's current state.
func (p *Plugin) Status() Status {
	rpcs, bugs := p.metrics.rpcs()
	p.mu.Lock()
	s := Status{
		Kind: p.spec.Kind, Name: p.spec.Name, Binary: p.spec.Binary, State: p.machine.State(), Restarts: p.machine.Restarts(),
		Problem: p.problem, FailedSince: p.failedSince, RPCs: rpcs, Bugs: bugs, Release: p.spec.history.release(),
	}
	if p.refused != nil && p.current != nil {
		s.Refused = report.OneLine(p.refused.Error()) // tenants can read it, and a line with a misspelled name can have a secret
	}
	if p.lastErr != nil {
		s.Error = p.lastErr.Error()
	}
	if i := p.current; i != nil {
		s.Error, s.LastError = "", s.Error
		s.Version, s.Contract, s.SHA256 = i.description.Version, i.contract, i.description.SHA256
		s.Binary, s.Warnings, s.Settings = i.binary, i.warnings, i.settings
		if p.warning != "" {
			s.Warnings = append([]string{p.warning}, s.Warnings...)
		}
		s.PID, s.Started = i.process.Load().PID(), i.started
	}
	p.mu.Unlock()
	if s.PID != 0 {
		s.Memory = residentMemory(s.PID)
	}
	return s
}

// settingsInUse returns the names of the settings that aren't empty, zero or false.
func settingsInUse(config []byte) (names []string) {
	var settings map[string]json.RawMessage
	_ = json.Unmarshal(config, &settings) // the host has encoded it
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if !slices.Contains([]string{"null", "false", "0", `""`, "[]", "{}"}, string(settings[name])) {
			names = append(names, name)
		}
	}
	return names
}
