package agent

import (
	"cmp"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// imageCheckLabel is the task label that enables the image's HEALTHCHECK. Status updates carry the same label if the check is running.
const imageCheckLabel = "image_health_check"

// maxStartInterval caps the time between probes of an image's HEALTHCHECK, until the check passes for the first time.
const maxStartInterval = 5 * time.Second

// imageCheckOptions are a task's overrides for the image's HEALTHCHECK. A duration of 0 keeps the image's value.
type imageCheckOptions struct {
	interval, timeout time.Duration
	neverKills        bool
}

func readImageCheckOptions(ti *mesos.TaskInfo) imageCheckOptions {
	return imageCheckOptions{
		interval:   labeledDuration(ti, "image_check_interval"),
		timeout:    labeledDuration(ti, "image_check_timeout"),
		neverKills: labeled(ti, "image_check_kills", "false"),
	}
}

// addImageCheck makes the image's HEALTHCHECK the task's health check. t and c may be nil.
//
// In Docker, a container's deadline for passing its first probe is StartPeriod + Retries*Interval. The task gets the
// same deadline, but is probed more often until then.
func (t *task) addImageCheck(c *containerizer.ImageCheck) {
	if t == nil || c == nil {
		return
	}
	options := t.facts.imageCheck
	c = new(*c)
	c.Interval, c.Timeout = cmp.Or(options.interval, c.Interval), cmp.Or(options.timeout, c.Timeout)
	t.facts.checks = append(slices.Clone(t.facts.checks), check{
		timer: TimerHealth, ofImage: true, delay: minCheckInterval, interval: max(fromSeconds(c.Interval.Seconds()), minCheckInterval),
		grace: fromSeconds(c.StartPeriod.Seconds() + float64(c.Retries)*c.Interval.Seconds()), maxFailures: c.Retries,
		neverKills: options.neverKills,
		probe:      containerizer.Probe{Index: len(t.facts.checks), Kind: containerizer.ProbeCommand, Timeout: c.Timeout, Quiet: true},
	})
}

func (t *task) labelImageCheck(s *mesos.TaskStatus) {
	if slices.ContainsFunc(t.facts.checks, func(c check) bool { return c.ofImage }) {
		s.Labels = &mesos.Labels{Labels: append(s.GetLabels().GetLabels(), &mesos.Label{Key: new(imageCheckLabel), Value: new("true")})}
	}
}

// pause returns how long to wait before a check's next probe. The age argument is how long the task has been running.
func (c *check) pause(known health, hasPassed bool, age time.Duration) time.Duration {
	if c.ofImage && known == healthUnknown {
		return min(max(age/4, minCheckInterval), maxStartInterval, c.interval)
	}
	if c.startInterval > 0 && !hasPassed {
		return c.startInterval
	}
	return c.interval
}
