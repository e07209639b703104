package rollout

import (
	"cmp"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/syncproto"
)

// orderUploads sets Version.Sync for a version that is about to be deployed. A copy of an earlier version still has its number and time.
func (ro *Rollouts) orderUploads(e *cache.Entry, v *job.Version) {
	digests, current := v.Spec.Task.SyncedUploads(), &job.Version{}
	if len(digests) == 0 || v.Spec.OneOff { // a one-off command takes the volume as it is
		return
	}
	if source := ro.cache.Jobs[v.Spec.DispatchOf]; source != nil { // a dispatch is no deployment, so it must not undo a later one
		v.Sync = cmp.Or(ro.cache.Releases.Released(&source.Job), source.Current()).Sync
		return
	}
	if len(e.Versions) > 0 {
		current = e.Current()
	}
	now, same := ro.Now.UnixNano(), slices.Equal(digests, current.Spec.Task.SyncedUploads())
	switch deployed := max(now, current.Sync.Deployed+1); {
	case v.Number == 0:
		v.Sync = syncproto.Order{Deployed: deployed}
	case !same:
		v.Sync = syncproto.Order{Deployed: deployed, Restores: cmp.Or(v.Sync.Restores, v.Time.UnixNano())}
	case v.Revision != current.Revision:
		v.Sync = syncproto.Order{Deployed: current.Sync.Deployed, Restores: cmp.Or(current.Sync.Restores, now)}
	default:
		v.Sync = current.Sync
	}
	if !same {
		// Only a launch updates a volume. So replace the instances even if they've been running these files all along, since
		// another job, such as a migration, may have put the current version's files into their volume.
		v.Revision = 0
	}
}

// WithOrder returns the version to launch an instance with. Once a revision has been deployed, a conflict must not keep its instances
// from starting, as it would after a restore or a crash: nothing would go back, and `mezzo cp` needs an instance.
func WithOrder(e *cache.Entry, v *job.Version) *job.Version {
	stable := e.Version(e.Stable)
	if stable == nil || stable.Revision != v.Revision || v.Sync.Deployed == 0 || v.Sync.Restores != 0 {
		return v
	}
	v = new(*v)
	v.Sync.Restores = v.Sync.Deployed
	return v
}
