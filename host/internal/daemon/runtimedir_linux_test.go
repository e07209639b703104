package daemon

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/runstore"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// Records that an agent has copied to work_dir would still be there after the operator has removed the other user's folder.
func TestNoRecordsFromTheFolderOfAnotherUser(t *testing.T) {
	t.Parallel()
	conf := &config.Agent{WorkDir: t.TempDir(), RuntimeDir: t.TempDir()}
	o := Options{Settings: &config.Settings{Agent: conf}, observers: observers{Log: slog.New(slog.DiscardHandler)}}
	first, err := openAgent(o)
	if err != nil {
		t.Fatal(err)
	}
	spare, own := first.spareFolder(), filepath.Join(conf.WorkDir, "run")
	options := runstore.Options{Instance: first.durable.Instance(), Boot: first.boot}
	err = errors.Join(first.runs.Append(record.Op{Key: "forged", Value: []byte("x")}), first.close())
	if err = errors.Join(err, os.Rename(own, spare), os.Chown(conf.RuntimeDir, 4243, 4243)); err != nil {
		t.Fatal(err)
	}
	if a, err := openAgent(o); err == nil {
		_ = a.close()
	}
	runs, found, err := runstore.Open(own, options)
	if err != nil {
		t.Fatal(err)
	}
	defer runs.Close()
	if len(found.Values) > 0 {
		t.Errorf("work_dir has the other user's records: %q", found.Values)
	}
}
