package rollout

import (
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// electionTime is how long a member still counts as needed after it stops being ready. When a leader stops, the checks
// of all other members can fail until they have elected a new leader.
const electionTime = 30 * time.Second

// clustered reports whether a job's instances each have their own data or name. They may need a quorum, so they stop one at a time.
func clustered(e *cache.Entry) bool {
	return e.Wanted > 1 && (e.Current().HasMembers() || e.Spec().NamesMembers())
}

func (g goal) namesMember(e *cache.Entry, i *job.Instance) bool {
	return g.version.Spec.NamesMembers() && e.VersionOf(i).Spec.NamesMembers()
}

// withoutTaken drops the indexes whose old instances haven't ended, so that no two members have the same name. Once the
// scheduler gives up on an unreachable instance, its index counts as free. The at_most_one setting is stricter about that.
func withoutTaken(indexes []int, group []*job.Instance) []int {
	present, _ := job.Split(group, func(i *job.Instance) bool { return i.Phase.Active() && !job.OutOfTouch(i) })
	taken := job.IndexesOf(present)
	return slices.DeleteFunc(indexes, func(index int) bool { return taken[index] })
}

// faltering reports whether a running member stopped being ready within the last electionTime.
func (ro *Rollouts) faltering(e *cache.Entry, i *job.Instance) bool {
	return clustered(e) && i.Phase == job.Running && !i.Serving() && !ro.cache.Due(e, i.Unready.Add(electionTime))
}

// awaitedPeer returns the index of a peer that must be ready before the given member may stop, or -1 if the member can stop now.
func (ro *Rollouts) awaitedPeer(e *cache.Entry, member *job.Instance) int {
	if !clustered(e) || member.Index >= e.Wanted || !member.Serving() && !ro.faltering(e, member) {
		return -1
	}
	if e.Current().CutsOff(e.TaskOf(member)) {
		return -1
	}
	ro.Look(len(e.Instances))
	proven, _ := job.Split(e.Instances, func(i *job.Instance) bool {
		return i == member || i.Serving() && ro.cache.Due(e, i.Ready.Add(e.Spec().Update.HealthyFor.Value()))
	})
	count := ro.cache.CountOf(e.Spec())
	tooMany := min(count, max(1, e.Spec().Update.MaxUnavailable)) + e.CountOutcomes(job.Succeeded)
	if missing := job.FreeIndexes(proven, 0, tooMany, nil); missing[tooMany-1] < count {
		return missing[0]
	}
	return -1
}

// holdsMember reports whether a member must stay on a drained agent until a peer is ready, and records why. The member
// stays even past the drain's deadline, and the drain then fails.
// If the peer's data is also on the drained agent, the peer can't start, so the member normally doesn't wait for it. But a job
// with member_env or peers certainly needs a quorum. Its member stays anyway, and the operator must decide what to do.
func (ro *Rollouts) holdsMember(e *cache.Entry, i *job.Instance, d *drain) bool {
	elsewhere := func(o *job.Instance) bool { return o.Agent != i.Agent }
	if !clustered(e) || len(e.Instances) >= e.Wanted && !slices.ContainsFunc(e.Instances, elsewhere) {
		return false
	}
	peer := ro.awaitedPeer(e, i)
	if peer < 0 {
		return false
	}
	why := fmt.Sprintf("keeps instance %d until instance %d is ready", i.Index, peer)
	if _, pins := ro.placerWithout(e, e.Current(), nil).PinsOf(peer); slices.Contains(pins, ro.fleet.Locate(i.Home())) {
		if !e.Spec().NamesMembers() {
			return false
		}
		why += fmt.Sprintf("; instance %d has its data on this agent, too, so it can't start until you move its volume", peer)
	}
	d.held[e.Name] = why
	return true
}
