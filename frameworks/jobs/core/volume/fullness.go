package volume

import "github.com/mezzo-cluster/mezzo/frameworks/jobs/job"

// Grows reports whether a volume has no size, and grows by itself up to its team's share.
func (s Stored) Grows() bool { return s.Size == 0 && s.Capacity > 0 }

// Measured returns what the last visit has found out about a volume's size and use.
func (rs *Records) Measured(r *job.LocalVolume) Stored { return rs.sightings[r.Key].Stored }

// NoteMeasured records what an agent has said about a volume outside of a visit.
func (rs *Records) NoteMeasured(r *job.LocalVolume, stored Stored) {
	if s, visited := rs.sightings[r.Key]; visited {
		s.Stored = stored
		rs.sightings[r.Key] = s
	}
	rs.Edit(r, func(r *job.LocalVolume) { r.Size, r.Fullness = stored.Size, stored.fullness() })
}

func (s Stored) fullness() int { return job.Fullness(s.Used, s.Capacity, s.Size) }
