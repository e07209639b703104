package main

import (
	"fmt"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
)

func printAutoscale(s api.Status) {
	a, scaling := s.Autoscale, s.Scaling
	if a == nil || s.Stopped {
		return
	}
	parts := []string{fmt.Sprintf("%d to %d instances", a.Min, a.Max)}
	describe := func(name string, used *int, target float64) {
		if used != nil && target != 0 {
			parts = append(parts, fmt.Sprintf("%s at %d%% (target %g%%)", name, *used, target))
		} else if target != 0 {
			parts = append(parts, fmt.Sprintf("%s unknown (target %g%%)", name, target))
		}
	}
	describe("cpu", scaling.CPU, a.CPU)
	describe("mem", scaling.Mem, a.Mem)
	line := strings.Join(parts, ", ")
	if scaling.Note != "" {
		line += "; " + scaling.Note
	}
	if say("Autoscale: %s", line); scaling.Decision != "" {
		say("Last scaled at %s %s", clock(scaling.Decided), scaling.Decision)
	}
}
