package pull

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

// healthCheck returns an image's HEALTHCHECK with Docker's defaults, or nil if it has none that Docker would run.
func healthCheck(c *v1.Config) *image.HealthCheck {
	const defaultTime, defaultRetries = 30 * time.Second, 3
	h := c.Healthcheck
	if h == nil || len(h.Test) < 2 {
		return nil
	}
	check := &image.HealthCheck{
		Command: h.Test[1:], Interval: cmp.Or(max(h.Interval, 0), defaultTime), Timeout: cmp.Or(max(h.Timeout, 0), defaultTime),
		StartPeriod: max(h.StartPeriod, 0), Retries: cmp.Or(uint32(min(max(h.Retries, 0), math.MaxInt32)), defaultRetries), //nolint:gosec // it's in range
	}
	switch h.Test[0] {
	case "CMD":
	case "CMD-SHELL":
		shell := c.Shell
		if len(shell) == 0 {
			shell = []string{"/bin/sh", "-c"}
		}
		check.Command = append(slices.Clone(shell), strings.Join(check.Command, " "))
	default: // NONE
		return nil
	}
	return check
}
