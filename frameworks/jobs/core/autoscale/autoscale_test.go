package autoscale

import "testing"

func TestNeeded(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		used                   []float64
		instances, count, want int
	}{
		"at the target":           {[]float64{40, 60}, 2, 2, 2},
		"a little above":          {[]float64{54, 54}, 2, 2, 2},
		"above":                   {[]float64{56, 56}, 2, 2, 3},
		"far above":               {[]float64{900, 900}, 2, 2, 6},
		"a little below":          {[]float64{46, 46, 46, 46, 46, 46, 46, 46, 46, 46, 46, 46, 46}, 13, 13, 13},
		"below":                   {[]float64{20, 20, 20, 20}, 4, 4, 2},
		"no data":                 {nil, 4, 4, 4},
		"new ones will help":      {[]float64{100, 100}, 4, 4, 4},
		"new ones aren't enough":  {[]float64{150, 150}, 4, 4, 6},
		"silent ones may be busy": {[]float64{1, 1}, 4, 4, 4},
		"few are silent":          {[]float64{1, 1, 1, 1, 1}, 6, 6, 3},
		"an update has one more":  {[]float64{50, 50, 50}, 3, 2, 2},
		"no room, and busy":       {[]float64{100, 100}, 2, 8, 8},
		"no room, and idle":       {[]float64{10, 10}, 2, 8, 1},
	} {
		if got, _ := needed(c.used, c.instances, c.count, 50); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
