package scheduler

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/upload"
)

func TestRollbackToADeletedImageIsRefused(t *testing.T) {
	t.Parallel()
	log := slog.New(slog.DiscardHandler)
	s, err := store.Open(store.Options{Dir: t.TempDir(), API: "api", Log: log})
	if err != nil {
		t.Fatal(err)
	}
	var leading sync.WaitGroup
	t.Cleanup(func() { leading.Wait(); s.Close() })
	commits := make(chan store.Commit, 1)
	leading.Go(func() { s.Lead(t.Context(), func(ctx context.Context, c store.Commit) { commits <- c; <-ctx.Done() }) })
	web := &job.Job{Name: "web"}
	for n := 1; n <= 3; n++ {
		task := job.Task{Image: fmt.Sprintf("images.mezzo/ml/web@sha256:%064d", n)}
		web.Versions = append(web.Versions, &job.Version{Number: n, Revision: n, Spec: job.Spec{Name: "web", Task: task}})
	}
	commit := <-commits
	if err := commit("ml", job.Change{Jobs: []*job.Job{web}}); err != nil {
		t.Fatal(err)
	}
	team := &Team{Name: "ml", Store: s, Uploads: &upload.Group{Folder: &upload.Folder{Dir: t.TempDir()}, Store: s, Log: log}}
	_, err = team.Rollback(t.Context(), "web", job.Rollback{Version: 1}, nil)
	if !errors.Is(err, job.ErrInvalid) || !strings.Contains(err.Error(), "don't have image") {
		t.Errorf("got %v", err)
	}
}
