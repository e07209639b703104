package scheduler

import (
	"math"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestUlimits(t *testing.T) {
	t.Parallel()
	for _, program := range []string{`"command": "x"`, `"image": "x"`, `"image": "x", "args": ["y"]`} {
		all := launchOf(t, `"task": {`+program+`, "ulimits": ["memlock=-1", "nofile=1024:4096"]}`, true, "").GetContainer().GetRlimitInfo().GetRlimits()
		if len(all) != 2 || all[0].GetType() != mesos.RLimitInfo_RLimit_RLMT_MEMLOCK || all[0].GetSoft() != math.MaxUint64 ||
			all[1].GetSoft() != 1024 || all[1].GetHard() != 4096 {
			t.Errorf("%s: the limits are %v", program, all)
		}
	}
	for limits, want := range map[string]string{
		"files=1": "unknown limit", "nofile": "SOFT:HARD", "nofile=2:1": "above the hard limit", "core=0 CORE=1": "the same limit",
	} {
		s := job.Spec{Name: "web", Task: job.Task{Command: "x", Ulimits: strings.Fields(limits)}}
		if err := s.Normalize(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", limits, err, want)
		}
	}
}
