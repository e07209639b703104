package daemon

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/certificate"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// keepCertificates gets and renews the front door's certificates until ctx ends.
func (t *teams) keepCertificates(ctx context.Context, commit store.Commit) {
	s := t.server.Store
	keeper := &certificate.Keeper{
		Log:    t.log,
		Commit: func(c job.Change) error { return commit(certificate.StoreName, c) },
		State: func(name string) *job.State {
			state, _ := s.State(name)
			return state
		},
		Demand: func() certificate.Demand { return certificate.DemandOf(s.States()) },
	}
	for pause := (backoff.Backoff{First: time.Second, Last: time.Minute}); ; {
		if err := keeper.Run(ctx); ctx.Err() == nil {
			t.log.Warn("cannot keep the front door's certificates", "error", err)
		}
		if pause.Wait(ctx) != nil {
			return
		}
	}
}
