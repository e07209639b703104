package volume

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// The scheduler visits each agent that has any of the team's volumes. In a visit, the agent renames and deletes volumes
// as the records require, and then lists its volumes. The records are updated only from that list, so a lost response
// is harmless. Each rename or delete call includes the volume's ID, so a delayed call is harmless, too.
const (
	// usualPause is the normal interval between visits. shortPause is the interval while a launch or a chore is waiting.
	usualPause, shortPause = 30 * time.Second, time.Second
	// checkLife is how long an agent's volume list is fresh enough for a launch. Agents known to verify volume IDs need no list.
	checkLife = 5 * time.Second
	maxVisits = 32
)

// Visit asks an agent to do a list of Chores (renames and deletions) in order, and then to list its volumes.
type Visit struct {
	Agent  string
	Chores []Chore

	// records has the agent's volume records from when the visit began. The visit's result doesn't apply to records added later.
	records []*job.LocalVolume
	// awaited is set if a launch was waiting for this visit's volume list.
	awaited bool
}

// Chore renames a volume, or deletes it if To is empty.
type Chore struct {
	Key, Name, ID, To string
}

// Stored is a volume in an agent's list.
type Stored struct {
	ID string
	// Size is 0 if the volume has no fixed size. Capacity is how much its files can take now, or 0 if the agent doesn't say.
	Size, Used, Capacity uint64
}

// Failure describes why an agent couldn't rename, delete or list volumes.
type Failure struct {
	Message string
	// Final is set if retrying won't help: the agent or its plugin is too old, or the policies deny the call.
	Final bool
}

// Findings is the result of a Visit.
type Findings struct {
	// Volumes has the agent's volumes, by name. It's nil if Failure is set.
	Volumes map[string]Stored
	Failure Failure
	// Undone has the renames and deletions that failed, by Chore.Key.
	Undone map[string]Failure
}

// presence says whether a volume is in its agent's list.
type presence int

const (
	unknown presence = iota // there is no list, or the volume could exist without being listed
	found
	missing
	replaced // the list has a volume with the same name, but a different ID
)

// sighting is what the latest visit to an agent found out about one volume.
type sighting struct {
	Stored

	agent    string
	at       time.Time
	presence presence
	failure  string
	// refused is set if a chore failed, and its Failure is Final.
	refused bool
	// vouchesUntil is the time until which launches may trust this visit's volume list. It's zero if no launch was
	// waiting for the list, or if an instance that used the volume has ended since then.
	vouchesUntil time.Time
}

// inventory is the part of Records that isn't stored.
type inventory struct {
	sightings map[string]sighting
	// visiting is the set of agents with a visit in progress. wanted is the set of agents that must list their volumes for a launch.
	visiting, wanted map[string]bool
	nextRound        time.Time
}

func newInventory() inventory {
	return inventory{sightings: map[string]sighting{}, visiting: map[string]bool{}, wanted: map[string]bool{}}
}

// lookAgain forgets what is known about a volume, and schedules an immediate visit to its agent.
func (in *inventory) lookAgain(key string) {
	delete(in.sightings, key)
	in.nextRound = time.Time{}
}

// sightingOf returns what a volume's current agent last reported about it, or the zero value if that agent hasn't been asked yet.
func (rs *Records) sightingOf(r *job.LocalVolume) sighting {
	s, a := rs.sightings[r.Key], rs.fleet.AgentAt(r.At)
	if a == nil || a.ID != s.agent {
		return sighting{}
	}
	return s
}

// Reachable returns the agent at h. It returns nil unless that agent is connected.
func (rs *Records) Reachable(h job.Home) *fleet.Agent {
	if a := rs.fleet.AgentAt(h); a != nil && connected(a) {
		return a
	}
	return nil
}

func connected(a *fleet.Agent) bool { return !a.Closed || a.Deactivated || a.Draining }

// Lost reports whether the cluster no longer has a volume's machine, or that machine no longer has the volume.
func (rs *Records) Lost(r *job.LocalVolume) bool {
	return rs.fleet.AgentAt(r.At) == nil || r.State == job.VolumePresent && rs.sightingOf(r).presence >= missing
}

// Used returns how many bytes of a volume were in use at the last visit.
func (rs *Records) Used(r *job.LocalVolume) uint64 { return rs.sightings[r.Key].Used }

// Hindrance says why no instance can use a volume now, or returns "". It doesn't check whether the volume's machine accepts instances.
func (rs *Records) Hindrance(r *job.LocalVolume) string {
	s, host := rs.sightingOf(r), rs.fleet.Locate(r.At).Host
	var why string
	switch {
	case r.State == job.VolumeArriving:
		why = fmt.Sprintf("the new copy of the volume %.100q is being put in place on %.200s", r.Name, host)
	case r.State == job.VolumeRetiring, r.State == job.VolumeDeleting:
		why = fmt.Sprintf("an old copy of the volume %.100q is still in the way on %.200s", r.Name, host)
		if s.refused && r.State == job.VolumeRetiring {
			return fmt.Sprintf("%s: %s; or delete that data with: mezzo job volume delete %.100s --on %.200s", why, s.failure, r.Name, host)
		}
	case r.Operation.KeepsJobsDown(), r.State == job.VolumeNew && r.Busy():
		return fmt.Sprintf("waiting for the %s of the volume %.100q", r.Operation.Kind, r.Name)
	case r.State == job.VolumePresent && rs.doubt(r) != "":
		return rs.doubt(r)
	case r.State == job.VolumePresent && s.presence == missing:
		return fmt.Sprintf("the volume %.100q was last seen on %.200s, which no longer has it", r.Name, host)
	case r.State == job.VolumePresent && s.presence == replaced:
		return fmt.Sprintf("the volume %.100q was last seen on %.200s, which now has other data under that name", r.Name, host)
	default:
		return ""
	}
	return strings.TrimSuffix(why+": "+s.failure, ": ")
}

// unchecked says why a launch must wait for the agent's volume list, or returns "". Without the list, an agent could silently replace a
// missing volume with an empty one. An agent that has reported the volume's ID needs no list, because it verifies the ID at each launch.
func (rs *Records) unchecked(r *job.LocalVolume) string {
	a := rs.fleet.AgentAt(r.At)
	if a == nil || r.State != job.VolumePresent || r.ID != "" && a.ID == r.At.Agent {
		return ""
	}
	s := rs.sightingOf(r)
	// Even a failed attempt to list the volumes is enough if the agent's ID is unchanged, because the agent then still has its data folder.
	if rs.Now.Before(s.vouchesUntil) && (s.failure == "" || a.ID == r.At.Agent) {
		return ""
	}
	rs.want(a.ID)
	return strings.TrimSuffix(fmt.Sprintf("checking that %.200s still has the volume %.100q: %s", a.Host, r.Name, s.failure), ": ")
}

func (rs *Records) want(agent string) {
	if !rs.wanted[agent] {
		rs.wanted[agent], rs.nextRound = true, time.Time{}
	}
}

// NoteEnded makes the next launch wait for a fresh volume list. Once an instance has ended, its volumes can be deleted at any time.
func (rs *Records) NoteEnded(i *job.Instance, t *job.Task) {
	for _, r := range rs.Of(i, t) {
		s := rs.sightings[r.Key]
		s.vouchesUntil = time.Time{}
		rs.sightings[r.Key] = s
	}
}

// Recheck requests a fresh volume list from an instance's agent. Call it if the instance never ran: the agent may have refused a volume.
func (rs *Records) Recheck(i *job.Instance, t *job.Task) {
	if t.HasVolume(job.Volume.Local) {
		rs.want(i.Agent)
	}
}

// Visits returns the visits that are due. The caller must pass the result of each visit to Visited.
func (rs *Records) Visits() (visits []Visit) {
	if len(rs.byKey) == 0 && !rs.surveying() || !rs.fleet.Listed || rs.Now.Before(rs.nextRound) {
		return nil
	}
	rs.nextRound = rs.Now.Add(shortPause)
	rs.Look(len(rs.byKey))
	byAgent, due := map[string][]*job.LocalVolume{}, map[string]bool{}
	for _, r := range rs.byKey {
		if a := rs.Reachable(r.At); a != nil && !rs.visiting[a.ID] {
			byAgent[a.ID] = append(byAgent[a.ID], r)
			due[a.ID] = due[a.ID] || rs.isDue(r, a.ID)
		}
	}
	for _, agent := range rs.advanceSurvey() {
		due[agent] = !rs.visiting[agent]
	}
	for _, agent := range slices.Sorted(maps.Keys(due)) {
		if due[agent] && len(rs.visiting) < maxVisits {
			rs.visiting[agent] = true
			visits = append(visits, rs.visit(agent, byAgent[agent]))
		}
	}
	return visits
}

func (rs *Records) isDue(r *job.LocalVolume, agent string) bool {
	s := rs.sightingOf(r)
	age := rs.Now.Sub(s.at)
	switch r.State {
	case job.VolumeNew, job.VolumeScratch:
		return false
	case job.VolumePresent, job.VolumeRetired:
		return age >= usualPause || age >= shortPause && rs.wanted[agent]
	default:
		if s.refused { // retrying won't help until somebody upgrades the agent or changes the policies
			return age >= usualPause
		}
		return age >= shortPause || s.failure == "" && len(rs.chores(r)) > 0
	}
}

func (rs *Records) visit(agent string, records []*job.LocalVolume) Visit {
	slices.SortFunc(records, job.CompareVolumes)
	v := Visit{Agent: agent, records: records, awaited: rs.wanted[agent]}
	for _, r := range records {
		v.Chores = append(v.Chores, rs.chores(r)...)
	}
	return v
}

// chores returns the renames and deletions that a volume still needs, judging by its agent's latest volume list.
func (rs *Records) chores(r *job.LocalVolume) []Chore {
	s := rs.sightingOf(r)
	retire := Chore{Key: r.Key, Name: r.Name, ID: s.ID, To: job.RetiredName(r.Name, rs.Now)}
	arrive := Chore{Key: r.Key, Name: r.Staged, ID: r.ID, To: r.Name}
	switch {
	case r.State == job.VolumeDeleting && s.presence == found:
		return []Chore{{Key: r.Key, Name: r.Name, ID: s.ID}}
	case r.State == job.VolumeRetiring && s.presence == found:
		return []Chore{retire}
	case r.State == job.VolumeArriving && r.Staged == r.Name: // an adopted volume already has its name
	case r.State == job.VolumeArriving && s.presence == replaced:
		return []Chore{retire, arrive}
	case r.State == job.VolumeArriving && s.presence == missing:
		return []Chore{arrive}
	}
	return nil
}

// Visited brings the records up to date with what a visit has found.
func (vs *Volumes) Visited(v Visit, f Findings) {
	rs := vs.Records
	rs.changed = rs.changed || rs.wanted[v.Agent]
	rs.nextRound = time.Time{}
	delete(rs.visiting, v.Agent)
	delete(rs.wanted, v.Agent)
	for _, then := range v.records {
		r := rs.byKey[then.Key]
		if r == nil || r.State != then.State || r.ID != then.ID || r.At != then.At {
			continue
		}
		before := rs.sightings[r.Key]
		s := sight(r, v.Agent, f, rs.Now)
		if s.presence == unknown && before.agent == s.agent && before.presence >= missing && r.State == job.VolumePresent {
			s.presence = before.presence // this visit learned nothing, so the volume still counts as missing or replaced
		}
		if s.failure == "" && slices.ContainsFunc(v.Chores, func(c Chore) bool { return c.Key == r.Key }) {
			s.failure = "the agent hasn't done it yet" // recording a failure delays the next attempt
		}
		if v.awaited {
			s.vouchesUntil = rs.Now.Add(checkLife)
		}
		rs.sightings[r.Key] = s
		rs.changed = rs.changed || s.presence != before.presence
		vs.reconcile(r, s, f)
	}
	vs.noteSurvey(v.Agent, f)
	vs.findRetired(v, f.Volumes)
}

func sight(r *job.LocalVolume, agent string, f Findings, now time.Time) sighting {
	stored, listed := f.Volumes[r.Name]
	s := sighting{Stored: stored, agent: agent, at: now, failure: job.Shorten(f.Undone[r.Key].Message), refused: f.Undone[r.Key].Final}
	if !f.Failure.Final {
		s.failure = cmp.Or(s.failure, job.Shorten(f.Failure.Message))
	}
	switch {
	case listed && (r.ID == "" || stored.ID == "" && r.State != job.VolumeArriving || stored.ID == r.ID):
		s.presence = found
	case listed:
		s.presence = replaced
	case f.Volumes != nil && (r.State != job.VolumePresent || r.Listed || r.At.Agent != agent):
		s.presence = missing
	}
	return s
}

func (vs *Volumes) reconcile(r *job.LocalVolume, s sighting, f Findings) {
	gone, unlisted := s.presence >= missing, f.Failure.Final
	_, staged := f.Volumes[r.Staged]
	switch r.State {
	case job.VolumePresent, job.VolumeArriving:
		if s.presence == found {
			vs.Records.noteFound(r, s)
		} else if r.State == job.VolumeArriving && gone && (!staged || r.Staged == r.Name) { // the machine has lost the new copy
			vs.Records.Edit(r, func(r *job.LocalVolume) { r.State, r.Staged, r.Listed = job.VolumePresent, "", true })
		}
	case job.VolumeRetiring:
		if gone || unlisted {
			vs.Records.Drop(r)
		}
	case job.VolumeDeleting:
		if (gone || unlisted) && len(vs.UsersOf(r)) == 0 { // an instance that is still being killed could recreate the volume
			vs.Records.Drop(r)
		}
	case job.VolumeRetired:
		if gone {
			vs.RemoveUnused(r)
			vs.Records.Drop(r)
		}
	case job.VolumeNew, job.VolumeScratch:
	}
}

func (rs *Records) noteFound(r *job.LocalVolume, s sighting) {
	next, a := *r, rs.fleet.Agents[s.agent]
	if a == nil || a.Port == 0 {
		return
	}
	next.State, next.Staged, next.Listed, next.Size = job.VolumePresent, "", true, s.Size
	next.ID, next.At = s.ID, job.Home{Agent: a.ID, Host: a.Host, Port: a.Port}
	next.Fullness = s.fullness()
	if next.State != r.State || !r.Listed || next.Size != r.Size || next.Fullness != r.Fullness || next.ID != r.ID || next.At != r.At {
		rs.Put(next)
		s.failure = ""
		rs.sightings[r.Key] = s
	}
}

// findRetired adds records for the retired copies in an agent's volume list. It only considers copies of the volumes in v.records.
func (vs *Volumes) findRetired(v Visit, list map[string]Stored) {
	originals := map[string]job.Home{}
	for _, r := range v.records {
		originals[r.Name] = r.At
	}
	for _, name := range slices.Sorted(maps.Keys(list)) {
		at, ours := originals[job.RetiredFrom(name)]
		if ours && len(vs.Records.Named(name)) == 0 && vs.homesSize <= MaxHomes {
			r := vs.Records.Put(job.LocalVolume{Name: name, ID: list[name].ID, At: at, State: job.VolumeRetired, Size: list[name].Size, Listed: true})
			vs.AddUnused(r)
		}
	}
}
