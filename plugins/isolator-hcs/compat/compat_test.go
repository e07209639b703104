package compat

import "testing"

func TestRuns(t *testing.T) {
	t.Parallel()
	const ltsc2019, ltsc2022, ltsc2025 = "10.0.17763.6532", "10.0.20348.2700", "10.0.26100.2314"
	for machine, images := range map[string]map[string]bool{
		"10.0.17763": {ltsc2019: true, ltsc2022: false, "": true, "unknown": true},
		"10.0.20348": {ltsc2019: false, ltsc2022: true, ltsc2025: false},
		"10.0.22631": {ltsc2019: false, ltsc2022: true, ltsc2025: false},
		"10.0.26100": {ltsc2019: false, ltsc2022: true, ltsc2025: true},
		"10.0.26200": {ltsc2019: false, ltsc2022: true, ltsc2025: true},
	} {
		for image, want := range images {
			if got := Runs(machine, image); got != want {
				t.Errorf("%s runs %q: %v", machine, image, got)
			}
		}
	}
}
