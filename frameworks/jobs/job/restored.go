package job

import "time"

// NotReported is the message of an instance that doesn't meet the condition Reported.
const NotReported = "its agent hasn't reported it since the backup was restored"

// AfterRestore returns the change that follows a team's backup in a restored store. The saved argument is the team's
// exported state. Any instance may have ended since the backup, so none is ready until its agent has reported it.
func AfterRestore(saved Change) Change {
	c := Change{Notes: map[string]string{RestoredNote: JustRestored}}
	for _, then := range saved.Instances {
		if then.Phase == Running {
			i := *then
			i.Unmet, i.Message = i.Unmet|Reported, NotReported
			i.WasReady, i.Ready = i.WasReady || !i.Ready.IsZero(), time.Time{}
			c.Instances = append(c.Instances, &i)
		}
	}
	return c
}
