package clusterfile

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/encoding/jsonfile"
)

// State is what a daemon keeps on disk about the cluster's file, so that it can start while no master answers.
type State struct {
	// Kept is the last revision that was confirmed for this daemon.
	Kept Revision `json:"kept"`
	// Trying is the revision that the daemon runs until it's confirmed, or the daemon goes back to Kept.
	Trying *Attempt `json:"trying,omitempty"`
	// Failure is set if the daemon has refused a revision, or has gone back from it.
	Failure *replica.SettingsFailure `json:"failure,omitempty"`
	// Failures counts the failures in a row with that revision.
	Failures int `json:"failures,omitempty"`
}

// Attempt is a revision that a daemon runs without having kept it.
type Attempt struct {
	Revision Revision `json:"revision"`
	// Trial has no ID if the revision was already confirmed when the daemon heard of it.
	Trial Trial `json:"trial"`
	// Started is set once a process runs the revision. If the next process finds it set, that process has died.
	Started bool `json:"started,omitempty"`
}

// Running returns the revision that the daemon's configuration is merged from.
func (s State) Running() Revision {
	if s.Trying != nil {
		return s.Trying.Revision
	}
	return s.Kept
}

// StateFile returns the path of the daemon's State.
func (m *Member) StateFile() string { return filepath.Join(m.Folder, "cluster-file.json") }

// State reads the daemon's state. A daemon that has never had a revision has the zero State.
func (m *Member) State() (s State, _ error) {
	if err := jsonfile.Read(m.StateFile(), &s); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return s, fmt.Errorf("read the copy of the cluster's file: %w", err)
	}
	return s, nil
}
