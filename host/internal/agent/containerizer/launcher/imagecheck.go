package launcher

import (
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// addImageCheck adds the probe for the image's HEALTHCHECK, if the task wants it. The task didn't define this check
// itself, so if the check can't run, the task runs without it.
func (m *merged) addImageCheck(c *container) {
	h := m.healthCheck
	if h == nil {
		return
	}
	c.spec.Probes = append(slices.Clone(c.spec.Probes), containerizer.Probe{
		Index: len(c.spec.Probes), Kind: containerizer.ProbeCommand, Command: containerizer.Command{Value: h.Command[0], Arguments: h.Command},
	})
	c.mu.Lock()
	c.record.ImageCheck = &containerizer.ImageCheck{Interval: h.Interval, Timeout: h.Timeout, StartPeriod: h.StartPeriod, Retries: h.Retries}
	c.mu.Unlock()
}

// skipImageCheck tells the task why the image's HEALTHCHECK doesn't run, if the task asked for it.
func (m *merged) skipImageCheck(why string) {
	if m.healthCheck != nil {
		_, _ = fmt.Fprintln(m.stderr, "The image's HEALTHCHECK doesn't run, because "+why)
	}
}
