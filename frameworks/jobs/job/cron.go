package job

// Cron repeats a batch job.
type Cron struct {
	// Schedule says when the job runs, as in "0 6 * * MON-FRI", "@daily" or "@every 10m". Sunday is 0 or 7.
	Schedule string `json:"schedule" hcl:"schedule"`
	// TimeZone is the schedule's time zone, such as "America/Chicago".
	TimeZone string `json:"time_zone,omitempty" hcl:"time_zone,optional"`
	// Overlap is what happens if the previous run hasn't ended: "skip", "wait" or "replace".
	Overlap string `json:"overlap,omitempty" hcl:"overlap,optional"`
	// InPreviews keeps the schedule on in a project's previews. Otherwise, the job runs there only with `mezzo job restart`.
	InPreviews bool `json:"in_previews,omitempty" hcl:"in_previews,optional"`
}

// ScheduleIsOff reports whether the job has a schedule that starts no runs, because the job is in a project's preview.
func (s *Spec) ScheduleIsOff() bool { return s.Cron != nil && s.PreviewOf != "" && !s.Cron.InPreviews }
