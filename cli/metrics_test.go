package cli

import "testing"

// A long name makes only its own line long, and values have no rounding errors.
func TestMetricRows(t *testing.T) {
	t.Parallel()
	got := metricRows(map[string]float64{"a": 2.9128344999999998, "master/frameworks/long": 4e9}).table(false)
	if want := "VALUE       NAME\n2.912834    a\n4000000000  master/frameworks/long\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
