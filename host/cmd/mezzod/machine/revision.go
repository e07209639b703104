package machine

import (
	"context"
	"encoding/json"
	"fmt"

	daemons "github.com/mezzo-cluster/mezzo/host/internal/daemon"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

// revisionChecks returns the steps that wait for each daemon to have the cluster's file. They read the agent's copy of the shared
// documents, so the agent must have been healthy before.
func (m *Machine) revisionChecks(r *record) (steps []step) {
	for _, d := range r.Kind.daemons() {
		steps = append(steps, step{d.title() + " to have the cluster's file", func(context.Context) error { return m.checkRevision(r, d) }})
	}
	return steps
}

func (m *Machine) checkRevision(r *record, d daemon) error {
	documents, err := replica.Open(daemons.DocumentDir(m.dataDir(agent)))
	if err != nil {
		return err
	}
	var shared clusterfile.Document
	if data := documents.Get(replica.ClusterFile).Data; len(data) > 0 {
		if err := json.Unmarshal(data, &shared); err != nil {
			return fmt.Errorf("read the cluster's file: %w", err)
		}
	}
	wanted := shared.AssignmentOf(r.at(masterPort)).Revision
	switch s, err := m.revisionState(d); {
	case err != nil || s.Kept == wanted:
		return err
	case s.Failure != nil:
		return fmt.Errorf("it can't use revision %d: %s", s.Failure.Revision, s.Failure.Reason)
	default:
		return fmt.Errorf("it has revision %d, and needs revision %d", s.Kept.Number, wanted.Number)
	}
}

func (m *Machine) revisionState(d daemon) (clusterfile.State, error) {
	return (&clusterfile.Member{Folder: m.dataDir(d)}).State()
}

// changesRevision reports whether a daemon may have exited only to try a revision, or to go back from it.
func (m *Machine) changesRevision(d daemon) bool {
	s, _ := m.revisionState(d) // a daemon that can't read its state has ended for good
	return s.Trying != nil || s.Failure != nil
}

// dropRollout removes from a backup what only the rollout of that time needed, so that all machines get the last finished revision.
func (o *opened) dropRollout() {
	documents := &o.State.Documents
	saved := documents.All[replica.ClusterFile.String()]
	var shared clusterfile.Document
	if json.Unmarshal(saved.Data, &shared) != nil { // no file was applied
		return
	}
	saved.Data, _ = json.Marshal(clusterfile.Document{Current: shared.Current}) // can't fail: only text and numbers
	saved.Version = documents.Version
	documents.All[replica.ClusterFile.String()] = saved
}
