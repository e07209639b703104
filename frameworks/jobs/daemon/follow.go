package daemon

import (
	"context"
	"log/slog"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/follower"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// Follow is like Run, for the configuration at path. On a machine from `mezzo cluster init` or `join`, the scheduler follows the
// cluster's file, and Follow can return follower.ErrRestart.
func Follow(ctx context.Context, path string, log *slog.Logger) error {
	return follower.Run(ctx, path, log, func(ctx context.Context, f *follower.Follower) error {
		c, err := Load(path)
		if err != nil {
			return err
		}
		if c.EncryptionKeyFile == "" {
			log.Warn("secrets are stored unencrypted; set encryption_key_file")
		}
		return c.run(ctx, fileFollower{f, path}, log)
	})
}

// fileFollower follows the cluster's file. It's zero for a scheduler without a configuration file.
type fileFollower struct {
	*follower.Follower

	path string
}

func (f fileFollower) addTo(about func() group.About) func() group.About {
	return func() group.About {
		a := about()
		a.Settings = f.Report()
		return a
	}
}

// follow makes a scheduler that has started follow the cluster's file.
func (f fileFollower) follow(t *teams) {
	f.Follow(follower.Daemon{
		Log: t.log, Documents: t.documents.replica,
		Contact: func(context.Context) error {
			if t.documents.fileCurrent.Load() {
				return nil
			}
			return replica.ErrNoLeader
		},
		Check: func(_ context.Context, m *clusterfile.Member, from, to clusterfile.Revision) replica.SettingsCheck {
			return CheckRevision(m, from, to)
		},
		Prepare: func(_ context.Context, r clusterfile.Revision) error {
			_, err := LoadAt(f.path, r)
			return err
		},
		HandOver: func(ctx context.Context) { handOver(ctx, t.server.Store) },
	})
}

// handOver asks another scheduler to take over if this one leads, and waits until one has.
func handOver(ctx context.Context, s *store.Store) {
	if s.HandOver(ctx, func(a group.About) bool { return a.CannotRun == "" }) == "" {
		return
	}
	for backoff.Sleep(ctx, 20*time.Millisecond) == nil {
		if api, self := s.Leader(); api != "" && !self {
			return
		}
	}
}
