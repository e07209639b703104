// Package report has the status of a plugin, as the daemons' API lists it. It imports no other package of Mezzo.
package report

import (
	"fmt"
	"strings"
	"time"
)

// Status is the state of a plugin, for people.
type Status struct {
	Kind    string `json:"kind"`
	Name    string `json:"name"`
	State   State  `json:"state"`
	Version string `json:"version,omitempty"`
	// Contract is the newest service that both the plugin and this host support, such as
	// mezzo.isolator.v1.IsolatorService.
	Contract string `json:"contract,omitempty"`
	Binary   string `json:"binary"`
	SHA256   string `json:"sha256,omitempty"`
	// PID, Started and Memory describe the current process. They are zero if there is none. Memory is the resident
	// memory in bytes.
	PID      int       `json:"pid,omitempty"`
	Started  time.Time `json:"started,omitzero"`
	Memory   uint64    `json:"memory,omitempty"`
	Restarts int       `json:"restarts"`
	// Error says why no process runs. If one runs, LastError says why the one before it ended.
	Error     string `json:"error,omitempty"`
	LastError string `json:"last_error,omitempty"`
	// Problem is something that the current process can't do, although it runs.
	Problem string `json:"problem,omitempty"`
	// Refused says why the program or the configuration on disk isn't in use. The last good ones are, until the daemon restarts.
	Refused string `json:"refused,omitempty"`
	// Release is nil for a local program.
	Release *Release `json:"release,omitempty"`
	// Warnings are the plugin's warnings about its configuration, each with the line that it's about, and that of the host.
	Warnings []string `json:"warnings,omitempty"`
	// Settings has the names of its settings that aren't empty, zero or false. Their values could be secrets.
	Settings []string `json:"settings,omitempty"`
	// FailedSince is set while the plugin keeps failing.
	FailedSince time.Time `json:"failed_since,omitzero"`
	RPCs        []RPC     `json:"rpcs"`
	// Bugs counts answers that break the contract.
	Bugs uint64 `json:"bugs"`
	// Policies is set for an authorizer, in the API's list.
	Policies *Policies `json:"policies,omitempty"`
}

// Policies describes what an authorizer decides with. The fields are those of its latest authorizer.Revision.
type Policies struct {
	Revision    string `json:"revision"`
	Shared      bool   `json:"shared"`
	SharedTeams bool   `json:"shared_teams"`
	// Jobs is an authorizer.JobRules.
	Jobs string `json:"jobs"`
	// Loaded also changes when the authorizer starts to use other shared teams.
	Loaded time.Time `json:"loaded,omitzero"`
}

// Trouble returns a line that names the plugin if it isn't ready or has a problem, and "" otherwise.
func (s Status) Trouble() string {
	name := fmt.Sprintf("%s %q", s.Kind, s.Name)
	switch {
	case s.State != Ready && s.Error != "":
		return name + " is " + strings.ReplaceAll(string(s.State), "_", " ") + ": " + OneLine(s.Error)
	case s.State != Ready:
		return name + " is " + strings.ReplaceAll(string(s.State), "_", " ")
	case s.Problem != "":
		return name + ": " + OneLine(s.Problem)
	}
	return ""
}

// OneLine joins the lines of a text. It leaves out indented lines: they show parts of configurations and policies,
// which not everyone who can read health reports may see.
func OneLine(text string) string {
	var lines []string
	for line := range strings.Lines(text) {
		if line = strings.TrimRight(line, " \r\n"); line != "" && line[0] != ' ' && line[0] != '\t' {
			lines = append(lines, line)
		}
	}
	return strings.ReplaceAll(strings.Join(lines, "; "), ":; ", ": ")
}

// State is the state of a plugin.
type State string

const (
	// Starting means that a process is being started and configured.
	Starting State = "starting"
	// Ready means that the process answers calls.
	Ready State = "ready"
	// BackingOff means that the process ended or didn't start, and will be started again after a pause.
	BackingOff State = "backing_off"
	// Failed means that the process has ended many times in a row. The host still restarts it from time to time.
	Failed State = "failed"
	// Stopping means that the plugin is being stopped permanently.
	Stopping State = "stopping"
)

// RPC has the measurements of one method of a plugin.
type RPC struct {
	Method string `json:"method"`
	Count  uint64 `json:"count"`
	Errors uint64 `json:"errors"`
	// Total is the time spent in all calls. The quantiles are upper bounds, at most a fifth too high.
	Total time.Duration `json:"total"`
	P50   time.Duration `json:"p50"`
	P90   time.Duration `json:"p90"`
	P99   time.Duration `json:"p99"`
}

// Choice is a version that a plugin was told to run.
type Choice struct {
	Version string `json:"version"`
	// Time is when the version was chosen. It's zero if the version comes from the configuration.
	Time time.Time `json:"time,omitzero"`
	// RolledBackFrom is the version that was running before, if a rollback chose this version.
	RolledBackFrom string `json:"rolled_back_from,omitempty"`
}

// Release describes the running version of a plugin that has a source.
type Release struct {
	Choice
	// Configured is the version in the configuration. Previous is the one that a rollback returns to, if any.
	Configured string `json:"configured"`
	Previous   string `json:"previous,omitempty"`
}
