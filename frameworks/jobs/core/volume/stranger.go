package volume

import (
	"fmt"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Stranger is a task of the team that isn't among its instances, such as one that started after the backup that the
// store was restored from. It's being killed. Nothing is known about its volumes, so until it has ended, no writer
// starts that could share one with it.
type Stranger struct {
	ID, Agent string
	// Job is the job name in the ID. The store may not have that job.
	Job string
}

// NoteStranger records the phase that the cluster has reported for a stranger.
func (vs *Volumes) NoteStranger(s Stranger, phase job.Phase) {
	_, known := vs.strangers[s.ID]
	switch {
	case phase == job.Unreachable && vs.Records.surveying(): // without a restore, it's an instance that was given up on
	case phase.Active() && phase != job.Unreachable:
		vs.strangers[s.ID] = s
		vs.Records.changed = vs.Records.changed || !known
	case known:
		delete(vs.strangers, s.ID)
		vs.Records.changed = true
	}
}

// StrangerOf returns the ID of a stranger that belongs to a job, or "".
func (vs *Volumes) StrangerOf(name string) (id string) {
	vs.Look(len(vs.strangers))
	for _, s := range vs.strangers {
		if s.Job == name {
			id = max(id, s.ID)
		}
	}
	return id
}

// findStrangers makes a writer wait for the strangers that could have its volume. If vacated is true (see ClaimsOf),
// only the job's own strangers count.
func (vs *Volumes) findStrangers(cl *Claim, vacated bool) {
	if !vacated && cl.Exclusive() {
		cl.survey = vs.Records.AwaitedSurvey()
	}
	vs.Look(len(vs.strangers))
	for _, s := range vs.strangers {
		writer, agent := &job.Instance{ID: s.ID, Phase: job.Killing}, vs.fleet.Agents[s.Agent]
		switch {
		case s.Job == cl.job && cl.Exclusive():
			cl.blockers[fleet.Machine{}] = writer
		case vacated:
		case agent != nil:
			cl.block(agent.Machine(), writer)
		case !cl.Local():
			cl.block(fleet.Machine{}, writer)
		}
	}
}

func (cl *Claim) waitingForStranger(id string) string {
	return fmt.Sprintf("waiting for %s to end, because that task is unknown, and may write to the volume %.100q", id, cl.Name)
}
