package volume

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// A restored store doesn't know the volumes that were created or moved after its backup. So the scheduler surveys all
// agents, and adds records for the volumes that it finds. Until all agents have answered, no instance with a local
// volume starts, because the instance could get an empty volume or an older copy.
//
// The store doesn't know the tasks that started after its backup, either. So each agent is first searched for those;
// see Stranger. Instances that must be a volume's only writer, or that have at_most_one, wait for the survey, too.
const (
	// surveyPatience is how long launches wait for agents that don't answer.
	surveyPatience = 10 * time.Minute
	// surveyLife is how long the survey continues after launches are unblocked. The extra time covers agents that connect late.
	surveyLife = 24 * time.Hour
)

// survey tracks the search for volumes on all agents after the store is restored. Its progress is saved in job.RestoredNote.
type survey struct {
	// pending is set while launches wait for agents to list their volumes. After that, late agents are still asked until surveyUntil.
	pending            bool
	began, surveyUntil time.Time
	// prefixes has the prefixes of the team's volume names. It's empty if the prefixes are defined only in the access policies.
	prefixes []string
	// surveyed has the agents that have answered. tried has the time of the last attempt for each agent.
	surveyed map[string]bool
	tried    map[string]time.Time
	// searched has the agents whose tasks have all been reported to this core.
	searched map[string]bool
}

// Resume continues any unfinished survey from a restore. The note argument is the value of the team's job.RestoredNote.
func (rs *Records) Resume(note string, prefixes []string) {
	rs.survey = survey{pending: note == job.JustRestored, prefixes: prefixes, surveyed: map[string]bool{}, tried: map[string]time.Time{}}
	rs.searched = map[string]bool{}
	rs.surveyUntil, _ = time.Parse(time.RFC3339, note) // a note that isn't a time leaves surveyUntil zero
}

func (rs *Records) surveying() bool { return rs.pending || !rs.surveyUntil.IsZero() }

func (rs *Records) unsurveyed() (agents []*fleet.Agent) {
	if !rs.surveying() {
		return nil
	}
	return slices.DeleteFunc(step.Sorted(rs.fleet.Agents), func(a *fleet.Agent) bool { return rs.surveyed[a.ID] })
}

// advanceSurvey returns the agents to ask now. It also decides when to unblock launches, and when to end the survey.
func (rs *Records) advanceSurvey() (due []string) {
	left := rs.unsurveyed()
	rs.began = step.Earlier(rs.began, rs.Now)
	switch {
	case rs.pending && (len(left) == 0 && len(rs.surveyed) > 0 || rs.Now.Sub(rs.began) >= surveyPatience):
		rs.pending, rs.surveyUntil, rs.changed = false, rs.Now.Add(surveyLife), true
		rs.storeSurvey(rs.surveyUntil.Format(time.RFC3339))
	case !rs.pending && rs.surveying() && rs.Now.After(rs.surveyUntil):
		rs.surveyUntil = time.Time{}
		rs.storeSurvey("")
	}
	for _, a := range left {
		if connected(a) && a.Port != 0 && rs.searched[a.ID] && rs.Now.Sub(rs.tried[a.ID]) >= shortPause {
			due = append(due, a.ID)
		}
	}
	return due
}

func (rs *Records) storeSurvey(note string) {
	rs.Out.Change.Notes = step.Union(rs.Out.Change.Notes, map[string]string{job.RestoredNote: note})
}

// Unsearched returns the IDs of the connected agents that may run unknown tasks.
func (rs *Records) Unsearched() (agents []string) {
	for _, a := range rs.unsurveyed() {
		if connected(a) && !rs.searched[a.ID] {
			agents = append(agents, a.ID)
		}
	}
	return agents
}

// Searched notes that all tasks of an agent have been reported.
func (rs *Records) Searched(agent string) {
	if rs.surveying() && !rs.searched[agent] {
		rs.searched[agent], rs.changed, rs.nextRound = true, true, time.Time{}
	}
}

// AwaitedSurvey says why instances that depend on the survey can't start yet, or returns "".
func (rs *Records) AwaitedSurvey() string {
	if !rs.pending {
		if late := rs.Unsearched(); len(late) > 0 {
			return fmt.Sprintf("the scheduler was restored from a backup, and is asking which tasks %.200s has", rs.fleet.Agents[late[0]].Host)
		}
		return ""
	}
	left := rs.unsurveyed()
	if len(left) == 0 {
		return "the scheduler was restored from a backup, and is asking the agents which volumes they have"
	}
	return fmt.Sprintf("the scheduler was restored from a backup, and waits up to %d minutes to hear which volumes %.200s has; "+
		"if that machine is lost, run: mezzo cluster leave %.200[2]s", int(surveyPatience.Minutes()), left[0].Host)
}

// noteSurvey adds records for the volumes in an agent's list that don't have a record yet.
func (vs *Volumes) noteSurvey(agent string, f Findings) {
	rs, a := vs.Records, vs.fleet.Agents[agent]
	if !rs.surveying() || rs.surveyed[agent] || a == nil {
		return
	}
	rs.tried[agent], rs.surveyed[agent] = rs.Now, f.Volumes != nil || f.Failure.Final
	maps.DeleteFunc(rs.surveyed, func(_ string, answered bool) bool { return !answered })
	for _, name := range slices.Sorted(maps.Keys(f.Volumes)) {
		known := rs.Named(name)
		own := len(known) > 0 || len(rs.prefixes) == 0 || slices.ContainsFunc(rs.prefixes, func(p string) bool { return strings.HasPrefix(name, p) })
		if !own || job.IsScratch(name) || rs.On(name, a.Machine()) != nil || vs.CheckRoom() != nil {
			continue
		}
		r := job.LocalVolume{
			Name: name, ID: f.Volumes[name].ID, At: job.Home{Agent: a.ID, Host: a.Host, Port: a.Port}, State: job.VolumePresent, Size: f.Volumes[name].Size, Listed: true,
		}
		if job.RetiredFrom(name) != "" {
			r.State = job.VolumeRetired
		} else {
			r.Unexpected = slices.ContainsFunc(known, func(k *job.LocalVolume) bool { return k.InService() && vs.hasJob(k) })
		}
		vs.AddUnused(rs.Put(r))
	}
}

// hasJob reports whether any job, even a purged one, has used a volume.
func (vs *Volumes) hasJob(r *job.LocalVolume) bool {
	return slices.ContainsFunc(vs.UsersOf(r), func(u User) bool { return u.Job != Unused && u.Index >= 0 })
}

// doubt says why a volume may not be the latest copy, or returns "".
func (rs *Records) doubt(r *job.LocalVolume) string {
	if r.Unexpected || rs.unexpected == 0 {
		return ""
	}
	for _, other := range rs.Named(r.Name) {
		if other.Unexpected {
			return other.Doubt()
		}
	}
	return ""
}
