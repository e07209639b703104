package volume

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// keepSingle limits a job's new indexes to the machines that already have its local volume, so that no launch creates a second
// volume of that name. It does nothing if separate volumes are wanted. Call it after findHomes.
func (vs *Volumes) keepSingle(cl *Claim, s *job.Spec) {
	if s.HasSeparate(cl.Volume) || vs.hasUser(cl.Volume, isSystem) {
		return
	}
	cl.single = true
	for m := range cl.owners {
		cl.Found[m] = cl.job
	}
	if len(cl.Found) == 0 { // if the job's constraints rule out the volume's machine, the job waits and says so
		vs.findHomes(cl, &job.Spec{Name: s.Name})
	}
	// A batch job would succeed with a part of the data. One that has used all of the volumes itself goes on as before.
	if s.Type == job.Batch && len(cl.Found) > max(1, len(cl.owners)) && !s.RunsRestic() && !vs.hasUser(cl.Volume, keepsSeparate) {
		var hosts []string
		for _, m := range slices.SortedFunc(maps.Keys(cl.Found), fleet.CompareMachines) {
			hosts = append(hosts, m.Host)
		}
		cl.split = fmt.Sprintf("%.300s each have their own volume %.100q, so the job would see only a part of the data; %s",
			strings.Join(hosts, " and "), cl.Name, job.NamesakeAdvice)
	}
}

// hasUser reports whether match is true for a job that names a local volume, and for that job's volume block.
func (vs *Volumes) hasUser(v job.Volume, match func(*job.Spec, job.Volume) bool) bool {
	vs.Look(len(vs.users[v.Stem()]))
	for _, j := range vs.users[v.Stem()] {
		if j.Spec().Task.HasVolume(func(o job.Volume) bool { return o.Local() && o.Stem() == v.Stem() && match(j.Spec(), o) }) {
			return true
		}
	}
	return false
}

func isSystem(s *job.Spec, _ job.Volume) bool { return s.Type == job.System }

// keepsSeparate reports whether a service has a volume for each of several instances, as a replicated database does.
func keepsSeparate(s *job.Spec, v job.Volume) bool {
	return s.Type == job.Service && s.MostInstances() > 1 && s.HasSeparate(v)
}
