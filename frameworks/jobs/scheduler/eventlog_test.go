package scheduler

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestTeamCantFloodTheLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log := &strings.Builder{}
		team := &Team{Log: slog.New(slog.NewTextHandler(log, nil))}
		for range 10_000 {
			team.publish(job.Event{Job: "web", Deployment: job.Deployment{Message: strings.Repeat("x", 1000)}})
		}
		if warnings := strings.Count(log.String(), "too many events"); log.Len() > loggedAtOnce || warnings != 1 {
			t.Errorf("got %d bytes with %d warnings, want at most %d bytes and one warning", log.Len(), warnings, loggedAtOnce)
		}
		log.Reset()
		time.Sleep(time.Second)
		team.publish(job.Event{Job: "web", Instance: &job.Instance{Phase: job.Failed}})
		if !strings.Contains(log.String(), "instance ended") {
			t.Errorf("a second later, the log has %q", log)
		}
	})
}
