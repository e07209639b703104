package volume

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Awaiting returns the records of the volumes that wait for a handover, sorted by key.
func (rs *Records) Awaiting() []*job.LocalVolume { return step.Sorted(rs.awaiting) }

// FindAwaiting returns the record of a volume that waits for a matching handover, or nil.
func (rs *Records) FindAwaiting(match func(*job.Handover) bool) (found *job.LocalVolume) {
	rs.Look(len(rs.awaiting))
	for _, r := range rs.awaiting {
		if match(r.Handover) && (found == nil || r.Key < found.Key) {
			found = r
		}
	}
	return found
}

// HandsOver reports whether a volume waits for an instance's files, so that the instance must end before its replacement starts.
func (rs *Records) HandsOver(i *job.Instance) bool {
	isSource := func(h *job.Handover) bool {
		return h.Instance == i.ID || h.From != "" && h.Job == i.Job && h.Index == i.Index
	}
	return rs.FindAwaiting(isSource) != nil
}

// Unsecured returns the record of a volume that would miss an instance's files if the instance stopped now, or nil.
func (rs *Records) Unsecured(i *job.Instance) *job.LocalVolume {
	return rs.FindAwaiting(func(h *job.Handover) bool { return h.Instance == i.ID && !h.Secured })
}

// NoteAmended records that an instance's version has got a volume, as a new leader would when it loads the job.
func (vs *Volumes) NoteAmended(j *job.Job, i *job.Instance) {
	j.Settled = true
	vs.AddWriter(i, j.VersionOf(i))
	vs.hold(j, j.TaskOf(i))
}

// findHandovers keeps launches off the volumes that wait for files, and off those whose files are being handed over.
func (vs *Volumes) findHandovers(cl *Claim) {
	vs.Look(len(vs.Records.awaiting))
	for _, r := range vs.Records.awaiting {
		for _, name := range []string{r.Name, r.Handover.From} {
			if stem, index := job.SplitVolumeName(name); stem == cl.Stem() {
				cl.hindrances[place{index, vs.fleet.Locate(r.At)}] = r.HandoverStatus()
			}
		}
	}
}

// HasData reports whether a handover into v, for an index on the machine at h, would meet an existing volume or make a second one.
func (vs *Volumes) HasData(s *job.Spec, v job.Volume, index int, h job.Home) bool {
	if s.Type != job.System && vs.HomeOf(User{s.Name, index}, v) != (job.Home{}) { // the index has had the volume before
		return true
	}
	separate := s.Type == job.System || s.HasSeparate(v) && s.MostInstances() > 1 && !v.Anonymous
	return slices.ContainsFunc(vs.Records.Named(v.NameFor(index)), func(r *job.LocalVolume) bool {
		return vs.fleet.Locate(r.At) == vs.fleet.Locate(h) || !separate && r.InService()
	})
}
