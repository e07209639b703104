package store

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// added are the kinds of changes that later formats have added.
var added []job.Change

func TestPromisedJobStore(t *testing.T) { recordStore(t, "job-store", Options{}) }

// recordStore stores one team in a snapshot, and another in the log after it.
func recordStore(t *testing.T, name string, o Options) {
	o.Dir, o.API, o.Log = t.TempDir(), "api", slog.New(slog.DiscardHandler)
	s, err := Open(o)
	recorded.Must(t, err)
	all := recorded.Filled(job.Change{
		Jobs:      []*job.Job{{Name: "job", Versions: []*job.Version{{Number: 1}, {Number: 2}}}, {Name: "removed"}},
		Instances: []*job.Instance{{ID: "instance", Job: "job", Phase: job.Running}},
	})
	ctx, stop := context.WithCancel(t.Context())
	recorded.Must(t, s.Lead(ctx, func(_ context.Context, commit Commit) {
		defer stop()
		for _, team := range []string{"snapshot", "log"} {
			for _, c := range append([]job.Change{all, {Removed: []string{"removed"}}}, added...) {
				recorded.Must(t, commit(team, c))
			}
			if team == "snapshot" {
				recorded.Must(t, s.raft.Snapshot().Error())
			}
		}
	}))
	var backup bytes.Buffer
	recorded.Must(t, s.Backup(&backup), s.Close())
	recorded.SaveJSON(t, name, json.RawMessage(backup.Bytes()))
	recorded.SaveFolder(t, name, o.Dir)
}
