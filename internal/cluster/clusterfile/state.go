package clusterfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// State is what a daemon keeps on disk about the cluster's file, so that it can start while no master answers.
type State struct {
	// Kept is the last revision that was confirmed for this daemon.
	Kept Revision `json:"kept"`
	// Trying is the revision that the daemon runs until it's confirmed, or the daemon goes back to Kept.
	Trying *Revision `json:"trying,omitempty"`
}

// Running returns the revision that the daemon's configuration is merged from.
func (s State) Running() Revision {
	if s.Trying != nil {
		return *s.Trying
	}
	return s.Kept
}

// StateFile returns the path of the daemon's State.
func (m *Member) StateFile() string { return filepath.Join(m.Folder, "cluster-file.json") }

// State reads the daemon's state. A daemon that has never had a revision has the zero State.
func (m *Member) State() (s State, _ error) {
	text, err := os.ReadFile(m.StateFile())
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err != nil {
		return s, fmt.Errorf("read the copy of the cluster's file: %w", err)
	}
	return s, nil
}
