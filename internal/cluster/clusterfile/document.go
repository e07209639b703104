// Package clusterfile is the cluster's file, which has the settings and plugins of all machines from `mezzo cluster init` and `join`.
// It has the file's syntax, the shared document that says which machine runs which revision, and the layers that a daemon's
// configuration is merged from. It imports the HCL libraries and the SDK, and nothing of the host.
package clusterfile

import (
	"slices"
	"time"
)

// Document is the content of the shared document replica.ClusterFile. Only commands write it, and daemons answer with a
// replica.SettingsReport. Without the document, all machines have revision 0.
type Document struct {
	// Current is the revision for all machines that no assignment lists.
	Current Revision `json:"current"`
	// Assignments give other revisions to some machines, while a rollout is unfinished. No machine is in two of them.
	Assignments []Assignment `json:"assignments,omitempty"`
	// Proposal is a revision that all daemons check, without using it.
	Proposal *Proposal `json:"proposal,omitempty"`
	// Lease is set while a command drives a rollout.
	Lease *Lease `json:"lease,omitempty"`
}

// Revision is a version of the cluster's file. Number 0 means that no file was applied yet.
type Revision struct {
	Number int    `json:"number"`
	Text   string `json:"text"`
}

// Assignment gives a revision to some machines.
type Assignment struct {
	Revision Revision `json:"revision"`
	// Machines has the values of Member.Machine.
	Machines []string `json:"machines"`
	// Trial is nil once the revision is confirmed for these machines.
	Trial *Trial `json:"trial,omitempty"`
}

// Trial is one attempt to change a machine. A daemon that has gone back from a trial never starts the same trial again.
type Trial struct {
	ID string `json:"id"`
	// Timeout is how long a daemon runs the revision without a confirmation, by its own clock, before it goes back.
	Timeout time.Duration `json:"timeout"`
}

// Proposal asks each daemon whether it could run a revision.
type Proposal struct {
	// ID differs for each request, so that a daemon checks again, and its answer can't be mistaken for an earlier one.
	ID       string   `json:"id"`
	Revision Revision `json:"revision"`
}

// Lease keeps two administrators from changing the cluster at once.
type Lease struct {
	ID    string    `json:"id"`
	By    string    `json:"by"`
	Until time.Time `json:"until"`
}

// AssignmentOf returns what a machine should run.
func (d Document) AssignmentOf(machine string) Assignment {
	for _, a := range d.Assignments {
		if slices.Contains(a.Machines, machine) {
			return a
		}
	}
	return Assignment{Revision: d.Current}
}
