package job

import (
	"slices"
	"strings"
)

// These labels ask the agent to use the USER and the HEALTHCHECK of a task's image. If the image has a HEALTHCHECK, the
// agent also puts ImageHealthLabel on the task's statuses.
const (
	ImageUserLabel   = "image_user"
	ImageHealthLabel = "image_health_check"
)

// ImageReady overrides settings of the image's HEALTHCHECK.
type ImageReady struct {
	// Interval is the time between attempts. By default, it's the image's.
	Interval Duration `json:"interval,omitempty" hcl:"interval,optional"`
	// Timeout is how long an attempt may take. By default, it's the image's.
	Timeout Duration `json:"timeout,omitempty" hcl:"timeout,optional"`
}

func (t *Task) checkImageReady(p *problems) {
	if t.ImageReady == nil {
		return
	}
	p.require(t.Image != "" && len(t.Health) == 0, "image_ready needs an image, and can't go with health blocks")
	p.duration("image_ready.interval", new(t.ImageReady.Interval), "0s")
	p.duration("image_ready.timeout", new(t.ImageReady.Timeout), "0s")
}

// ImageDefaults returns the value of Version.ImageDefaults for a job's next version. j is nil for a new job.
func ImageDefaults(j *Job) bool { return j == nil || j.Purge || j.Current().ImageDefaults }

// DropDefaults unsets image_user and image_health_check if they equal their defaults, so setting a default doesn't restart the job.
func (s *Spec) DropDefaults(imageDefaults bool) {
	t := &s.Task
	if t.ImageUser != nil && *t.ImageUser == imageDefaults {
		t.ImageUser = nil
	}
	if t.ImageHealthCheck != nil && *t.ImageHealthCheck == (imageDefaults && s.lacksCheck()) {
		t.ImageHealthCheck = nil
	}
}

// lacksCheck reports whether a job has no real health or ready check. The default ready check only connects, so it doesn't count. The
// result is always false for a batch job, because such a job often reuses a service's image and would fail the image's HEALTHCHECK.
func (s *Spec) lacksCheck() bool {
	t := &s.Task
	return s.Type != Batch && len(t.Health) == 0 && (t.Ready == nil || !t.Ready.IsCommand() && t.Ready.Path == "")
}

// NamesUser reports whether the task specifies the user to run as.
func (t *Task) NamesUser() bool {
	return t.User != "" || slices.ContainsFunc(t.DockerParameters, func(p string) bool { return strings.HasPrefix(p, "user=") || strings.HasPrefix(p, "u=") })
}

// UsesImageUser reports whether user names are looked up in the image, as under Docker. If so, the task runs as the
// image's USER unless the task or the team names a user.
func (v *Version) UsesImageUser() bool {
	t := &v.Spec.Task
	return t.Image != "" && choose(t.ImageUser, v.ImageDefaults)
}

// UsesImageHealthCheck reports whether the image's HEALTHCHECK, if it has one, is the task's health check.
func (v *Version) UsesImageHealthCheck() bool {
	t := &v.Spec.Task
	return t.Image != "" && choose(t.ImageHealthCheck, v.ImageDefaults && v.Spec.lacksCheck())
}

func choose(setting *bool, fallback bool) bool {
	if setting == nil {
		return fallback
	}
	return *setting
}
