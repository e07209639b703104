package agent

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// httpHealth gives a task a health check with the default delay, timeout and number of failures.
func httpHealth(interval, grace float64) taskOption {
	return with(func(ti *mesos.TaskInfo) {
		ti.HealthCheck = &mesos.HealthCheck{
			Type: mesos.HealthCheck_HTTP.Enum(), Http: &mesos.HealthCheck_HTTPCheckInfo{Port: proto.Uint32(80)},
			IntervalSeconds: &interval, GracePeriodSeconds: &grace,
		}
	})
}

func httpCheck(_ *mesos.FrameworkInfo, ti *mesos.TaskInfo) {
	ti.Check = &mesos.CheckInfo{Type: mesos.CheckInfo_HTTP.Enum(), Http: &mesos.CheckInfo_Http{Port: proto.Uint32(80)}}
}

// respond reports HTTP status codes as the results of task t1's probes, and acknowledges updates. 0 is a timeout.
func (r *rig) respond(container string, index int, codes ...int) {
	for _, code := range codes {
		result := containerizer.Probed{ID: container, Index: index, Status: code}
		if code == 0 {
			result.Outcome = containerizer.ProbeTimedOut
		}
		r.container(result)
		if len(updates(r.did, "t1")) > 0 {
			r.ack("t1")
		}
	}
}

// expectResults checks the updates about t1's checks, each as its reason, health and status code.
func (r *rig) expectResults(want ...string) {
	r.t.Helper()
	var got []string
	for _, s := range updates(r.log, "t1") {
		if s.Reason != nil {
			got = append(got, fmt.Sprintf("%s %t %d", strings.Split(s.GetReason().String(), "_")[2], s.GetHealthy(), s.GetCheckStatus().GetHttp().GetStatusCode()))
		}
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("results %q, want %q", got, want)
	}
}

func TestHealthCheckKills(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	c := r.run("t1", httpHealth(0, math.Inf(1)), killPolicy(7*time.Second))
	r.pass(15 * time.Second)
	r.expect("probe")
	r.respond(c, 0, 500, 500, 500)
	r.expect("timer health 1s")
	r.respond(c, 0, 200, 400, 0, 399, 200, 500, 500) // the first success ends the grace period
	r.container(containerizer.Probed{ID: c, Outcome: containerizer.ProbeSkipped})
	r.respond(c, 0, 503)
	r.expect("append", "timer health 1s", "cancel health", "kill terminated", "timer kill 7s")
	r.expectResults("HEALTH true 0", "HEALTH false 0", "HEALTH true 0", "HEALTH false 0")
	r.start(containerizer.Recovered{ID: c, State: containerizer.Running})
	r.register()
	r.exited(c, 0)
	if s := r.lastUpdate("t1"); s.GetState() != mesos.TaskState_TASK_KILLED || s.Healthy == nil || s.GetHealthy() || !strings.Contains(s.GetMessage(), "status 503") {
		t.Errorf("last update %v", s)
	}
}

func TestRestartKeepsDelayAndGrace(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	c := r.run("t1", httpHealth(5, 20))
	r.pass(10 * time.Second)
	r.start(containerizer.Recovered{ID: c, State: containerizer.Running})
	r.expect("timer health 5s")
	r.register()
	r.pass(5 * time.Second)
	r.respond(c, 0, 500)
	r.expectResults()
	r.pass(5 * time.Second)
	r.respond(c, 0, 500)
	r.expectResults("HEALTH false 0")
}

func TestChecksReportChanges(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	c := r.run("t1", httpCheck, httpHealth(1, 0))
	r.respond(c, 0, 0, 200)
	r.respond(c, 1, 200)
	r.respond(c, 0, 0, 500, 500, 500, 500)
	r.expectResults("CHECK false 200", "HEALTH true 200", "CHECK true 0", "CHECK true 500")
	r.start(containerizer.Recovered{ID: c, State: containerizer.Running})
	r.register()
	r.respond(c, 1, 200)
	r.respond(c, 0, 500, 404)
	r.killTask("t1")
	r.respond(c, 0, 200)
	r.expectResults("CHECK true 404")
}

func TestFlappingCheck(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	c := r.run("t1", httpCheck)
	for code := 200; code <= 300; code++ { // nobody acknowledges
		r.container(containerizer.Probed{ID: c, Status: code})
	}
	r.ack("t1")
	r.ack("t1")
	r.expectResults("CHECK false 200", "CHECK false 300")
	records := len(r.values)
	for code := 400; code <= 500; code++ {
		r.respond(c, 0, code)
	}
	if n := len(updates(r.log, "t1")); n != 2+reportBurst || len(r.values) != records {
		t.Errorf("%d updates, and %d records instead of %d", n, len(r.values), records)
	}
	r.log = nil
	r.pass(reportEvery)
	r.expectResults("CHECK false 500")
	r.start(containerizer.Recovered{ID: c, State: containerizer.Running})
	r.register()
	r.expectResults("CHECK false 500") // it wasn't acknowledged
}

func withLabel(key, value string) taskOption {
	return with(func(ti *mesos.TaskInfo) {
		ti.Labels = &mesos.Labels{Labels: append(ti.GetLabels().GetLabels(), &mesos.Label{Key: &key, Value: &value})}
	})
}

func TestCheckDetails(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	c := r.run("t1", httpCheck, httpHealth(1, math.Inf(1)), withLabel(checkDetailsLabel, "true"))
	fail := func(index int, why string) {
		for n := range 20 { // other output alone is no news
			r.container(containerizer.Probed{ID: c, Index: index, Outcome: containerizer.ProbeFailed, Message: why, Output: fmt.Sprint("try\n", n)})
			if len(updates(r.did, "t1")) > 0 {
				r.ack("t1")
			}
		}
	}
	fail(0, "refused")
	fail(1, "refused")
	r.respond(c, 1, 503, 503, 200)
	r.respond(c, 0, 200)
	var got []string
	for _, s := range updates(r.log, "t1") {
		if s.Reason != nil {
			got = append(got, s.GetMessage())
		}
		if s.Healthy != nil && !s.GetHealthy() {
			t.Errorf("unhealthy during the grace period: %v", s)
		}
	}
	want := []string{
		"Check failed: refused: try 0", "Health check failed: refused: try 0", "Health check failed: HTTP status 503", "Check failed: refused: try 19", "",
	}
	if !slices.Equal(got, want) {
		t.Errorf("messages %q, want %q", got, want)
	}
}

func TestOutputOfAFailingCheckIsRefreshed(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	c := r.run("t1", httpHealth(1, math.Inf(1)), withLabel(checkDetailsLabel, "true"))
	var got []string
	for _, output := range []string{"first", "soon", "later", "later", "later", "later"} {
		r.container(containerizer.Probed{ID: c, Outcome: containerizer.ProbeFailed, Message: "no", Output: output})
		for _, s := range updates(r.did, "t1") {
			got = append(got, s.GetMessage())
			r.ack("t1")
		}
		r.pass(outputEvery / 2)
	}
	if want := []string{"Health check failed: no: first", "Health check failed: no: later"}; !slices.Equal(got, want) {
		t.Errorf("messages %q, want %q", got, want)
	}
}

func TestQuietCheckWritesToTheLogOnlyIfItsOutputIsLost(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	c := r.run("t1", httpHealth(1, math.Inf(1)), withLabel(checkDetailsLabel, "true"), withLabel(checkQuietLabel, "true"))
	for _, step := range []struct {
		result containerizer.Probed
		quiet  bool
	}{
		{containerizer.Probed{ID: c, Status: 503}, true},
		{containerizer.Probed{ID: c, Status: 503, OutputLost: true}, false},
		{containerizer.Probed{ID: c, Status: 200, OutputLost: true}, true},
	} {
		r.container(step.result)
		from := len(r.log)
		r.pass(time.Second)
		var quiet []bool
		for _, effect := range r.log[from:] {
			if p, ok := effect.(Probe); ok {
				quiet = append(quiet, p.Probe.Quiet)
			}
		}
		if !slices.Equal(quiet, []bool{step.quiet}) {
			t.Errorf("after %+v, the probes are quiet: %v", step.result, quiet)
		}
	}
}
