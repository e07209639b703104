package auth

import (
	"math"
	"reflect"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Policies must see the request that the task gets, and that counts toward its quota.
func TestLimitsAreComparedWithTheRoundedRequest(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		parts       int
		part, limit float64
		want        []string
	}{
		{1000, 0.00149, 1.4, []string{"mem"}},
		{1000, 0.00149, 1, nil},
		{10, 0.1, 1, nil},
		{1, 32.0004, 32.0004, nil},
		{1, 32, 32.001, []string{"mem"}},
		{1, 32, math.Inf(1), []string{"mem"}},
	} {
		info := &mesos.TaskInfo{Limits: map[string]*mesos.Value_Scalar{"mem": {Value: &c.limit}}}
		for range c.parts {
			info.Resources = append(info.Resources, &mesos.Resource{Name: new("mem"), Scalar: &mesos.Value_Scalar{Value: &c.part}})
		}
		if got := limits(info); !reflect.DeepEqual(got, list(c.want)) {
			t.Errorf("%d times %v with a limit of %v: got %v, want %v", c.parts, c.part, c.limit, got, c.want)
		}
	}
}
