//go:build linux

package promises

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/host/hosttest"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// These tests open data folders that earlier commits wrote with the programs in testdata/writers. Each commit also read
// its folder back, and that result is stored next to the folder for comparison.

func encoded(t *testing.T, value any) []byte {
	t.Helper()
	text, err := json.Marshal(value)
	recorded.Must(t, err)
	return text
}

func TestRegistry(t *testing.T) {
	t.Parallel()
	recorded.Each(t, "registry.tar.gz", func(t *testing.T, d recorded.Data) {
		s, err := hosttest.OpenRaft(hosttest.RaftOptions{Dir: d.Unpack(t, t.TempDir()), Log: slog.New(slog.DiscardHandler)})
		recorded.Must(t, err)
		defer s.Close()
		want := object(t, d.JSON(t))
		members := object(t, want["members"])
		if members[s.ServerID()] == nil {
			t.Errorf("the master has the new ID %s", s.ServerID())
		}
		delete(members, s.ServerID()) // a leader replaces its own entry
		for id, text := range members {
			member := object(t, text)
			delete(member, "raft") // Raft's own configuration has this address
			members[id] = encoded(t, member)
		}
		want["members"] = encoded(t, members)
		select {
		case epoch := <-s.Epochs():
			whole, err := s.State() // the epoch's state doesn't include the documents
			recorded.Must(t, err)
			epoch.State.Documents = whole.Documents
			recorded.Contains(t, epoch.State, encoded(t, want))
		case err := <-s.Failed():
			t.Fatal(err)
		case <-patience(t).Done():
			t.Fatal("the master doesn't become the leader")
		}
	})
}

func patience(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), cluster.Timeout)
	t.Cleanup(cancel)
	return ctx
}

func TestAgentDB(t *testing.T) {
	t.Parallel()
	recorded.Each(t, "agent-db.tar.gz", func(t *testing.T, d recorded.Data) {
		s, err := hosttest.OpenAgentDB(d.Unpack(t, t.TempDir()))
		recorded.Must(t, err)
		defer s.Close()
		got := map[string]any{"instance": s.Instance(), "agent": s.Agent(), "isolators": s.Isolators(), "guarded": s.Guarded()}
		if a := s.Agent(); a.Reserved != nil {
			got["reserved"], err = hosttest.ReadReserved(a.Reserved)
			recorded.Must(t, err)
			got["operation"], err = hosttest.ReadOperation(a.Operations["uuid"])
			recorded.Must(t, err)
		}
		recorded.Contains(t, got, d.JSON(t))
	})
}

// firstRecords is the expected result of converting records in format 1. In that format, a task's record also described
// its executor and its container.
const firstRecords = `{
	"Frameworks": {"framework": {"Info": "aW5mbw=="}},
	"Executors": {"framework/task": {"Container": "container"}},
	"Tasks": [{
		"Framework": "framework", "ID": "task", "Executor": "task", "Info": "aW5mbw==",
		"Updates": [{"Status": "Zmlyc3Q="}, {"Status": "c2Vjb25k"}], "Acknowledged": 1,
		"Kill": {"Cause": 5, "Asked": "2001-09-09T01:46:45Z", "Deadline": "2001-09-09T01:46:48Z"}
	}],
	"Containers": {
		"container": {"Framework": "framework", "Executor": "task", "ID": "container", "Directory": "directory"},
		"ended": {"Framework": "framework", "Executor": "executor", "ID": "ended", "Directory": "directory", "Ended": "2001-09-09T01:46:45Z"}
	},
	"Checkpoints": {"container": "Y2hlY2twb2ludA=="}, "Epoch": 6, "Boot": "id"
}`

func TestTaskRecords(t *testing.T) {
	t.Parallel()
	recorded.Each(t, "task-values.json", func(t *testing.T, d recorded.Data) {
		var values map[string][]byte
		recorded.Must(t, json.Unmarshal(d.JSON(t), &values))
		checkRecords(t, values, []byte(firstRecords))
	})
	recorded.Each(t, "task-records.tar.gz", func(t *testing.T, d recorded.Data) {
		s, found, err := hosttest.OpenRunStore(d.Unpack(t, t.TempDir()), hosttest.RunStoreOptions{Instance: "instance", Boot: "boot", Strict: true})
		recorded.Must(t, err)
		defer s.Close()
		want := d.JSON(t)
		if object(t, want)["Sandboxes"] != nil {
			want = []byte(firstRecords)
		}
		checkRecords(t, found.Values, want)
	})
}

func checkRecords(t *testing.T, values map[string][]byte, want []byte) {
	t.Helper()
	contents, errs := hosttest.ReadRecords(values)
	if recorded.Must(t, errs...); len(contents.Frameworks) != 1 || len(contents.Unread) > 0 {
		t.Errorf("the frameworks are %v, and %q weren't read", contents.Frameworks, contents.Unread)
	}
	got := struct {
		hosttest.RecordContents
		Executors map[string]hosttest.RecordExecutor // JSON keys must be strings
	}{contents, map[string]hosttest.RecordExecutor{}}
	for id, e := range contents.Executors {
		got.Executors[id.Framework+"/"+id.ID] = e
	}
	recorded.Contains(t, got, want)
}

// Each recorded job store comes with its JSON backup. Today's code must both open the store and restore the backup.
func TestJobStore(t *testing.T) {
	t.Parallel()
	recorded.Each(t, "job-store.tar.gz", func(t *testing.T, d recorded.Data) {
		stored := store.Options{Dir: d.Unpack(t, t.TempDir()), Log: slog.New(slog.DiscardHandler)}
		restored := store.Options{Dir: t.TempDir(), Log: stored.Log}
		recorded.Must(t, store.Restore(restored, d.JSON(t)))
		wanted := map[string][]byte{stored.Dir: d.JSON(t), restored.Dir: afterRestore(t, d.JSON(t))}
		for _, o := range []store.Options{stored, restored} {
			s, err := store.Open(o)
			recorded.Must(t, err)
			var backup bytes.Buffer
			ctx, caughtUp := context.WithCancel(patience(t))
			recorded.Must(t, s.Lead(ctx, func(context.Context, store.Commit) { caughtUp() }), s.Backup(&backup), s.Close())
			recorded.Contains(t, object(t, backup.Bytes())["teams"], object(t, wanted[o.Dir])["teams"])
		}
	})
}

// afterRestore returns a backup of the job store as a restore changes it: running instances aren't ready until their agents report them.
func afterRestore(t *testing.T, backup []byte) []byte {
	t.Helper()
	var saved struct {
		Teams map[string]map[string]any `json:"teams"`
	}
	decoder := json.NewDecoder(bytes.NewReader(backup))
	decoder.UseNumber()
	recorded.Must(t, decoder.Decode(&saved))
	for _, team := range saved.Teams {
		instances, _ := team["instances"].([]any)
		for _, instance := range instances {
			if i, _ := instance.(map[string]any); i["phase"] == string(job.Running) {
				text, _ := i["unmet"].(json.Number)
				unmet, _ := text.Int64() // older formats lack the field
				i["unmet"], i["message"] = unmet|int64(job.Reported), job.NotReported
				delete(i, "ready")
			}
		}
	}
	changed, err := json.Marshal(saved)
	recorded.Must(t, err)
	return changed
}
