// Package compat says which images a version of Windows can run. It builds on every system, so its tests don't need Windows.
package compat

import (
	"fmt"

	"github.com/containerd/platforms"
)

// Runs reports whether a machine can run an image with process isolation. It applies the same rule that the agent uses to choose images.
// Both versions look like 10.0.20348. If the image's version has another form, Runs returns true and leaves the check to Windows.
func Runs(machine, image string) bool {
	if _, err := fmt.Sscanf(image, "%d.%d.%d", new(uint8), new(uint8), new(uint16)); err != nil {
		return true
	}
	windows := func(version string) platforms.Platform { return platforms.Platform{OS: "windows", OSVersion: version} }
	return platforms.NewMatcher(windows(machine)).Match(windows(image))
}
