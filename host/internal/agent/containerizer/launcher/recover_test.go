//go:build unix

package launcher

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// outOfMemory is an isolator whose containers have all run out of memory.
type outOfMemory struct{ recovering }

func (*outOfMemory) Cleanup(context.Context, isolator.CleanupRequest) error { return nil }

func (*outOfMemory) Watch(_ context.Context, _ isolator.WatchRequest, report func(isolator.Limitation) error) error {
	return report(isolator.Limitation{Reason: isolator.LimitationMemory})
}

// Isolators get no calls until the agent has recovered. Even after a slow recovery, they can still report why a container ended.
func TestSlowRecoveryLosesNoLimitation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		recovered := make(chan struct{})
		l := &Launcher{ctx: t.Context(), volumes: newVolumes(nil), events: make(chan containerizer.Event, eventBuffer)}
		l.config = Config{Logger: slog.New(slog.DiscardHandler), Store: forgetful{}, Recovered: recovered}
		l.isolators = []*isolatorState{newIsolatorState(containerizer.IsolatorInstance{Isolator: &outOfMemory{}})}
		c := l.newContainer("c", record{Launcher: "other", Exit: &exit{Known: true}})
		c.runtime = l.isolators[0]
		l.resume(c, nil)
		l.recoverIsolators()
		time.AfterFunc(2*isolatorPatience, func() { close(recovered) })
		first := <-l.events
		if _, ok := first.(containerizer.Limited); !ok {
			t.Errorf("got %#v before the limitation", first)
		}
	})
}

// A command can hit a resource limit before its runtime reports that the command has started. The task must then end
// because of that limit, not as a failed launch.
func TestLimitInterruptsNoLaunch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &Launcher{ctx: t.Context(), events: make(chan containerizer.Event, eventBuffer)}
		c := l.newContainer("c", record{})
		go l.limited(c, containerizer.Limitation{Resource: "disk"})
		synctest.Wait()
		if c.wasDestroyed() {
			t.Error("the launch was interrupted")
		}
		l.announce(c)
		synctest.Wait()
		if !c.wasDestroyed() {
			t.Error("the container runs on beyond its limit")
		}
	})
}

// Older agents started containers themselves. The state that they recorded is handed over to the built-in runtime.
func TestHandOver(t *testing.T) {
	t.Parallel()
	r, err := parseRecord([]byte(`{"version":1,"boot":"b","pid":5,"start":6,"control":true,"shared_pid":true,"joined_network":"/n","guest":true,
		"host_pid":7,"host_start":8,"heritage":{"sandbox":"/s","inside":"/i","hosts":true,"idle":true,"traces":true}}`))
	var got initclient.Record
	if err == nil {
		err = cmp.Or(r.handOver(), json.Unmarshal(r.Runtime.Data, &got))
	}
	want := initclient.Record{
		Boot: "b", Pid: 5, Start: 6, Control: true, SharedPID: true, JoinedNetwork: "/n", Guest: true, HostPid: 7, HostStart: 8,
		Heritage: initclient.Heritage{Sandbox: "/s", Inside: "/i", Hosts: true, Idle: true, Traces: true},
	}
	if err != nil || got != want {
		t.Errorf("got %+v, %v", got, err)
	}
}
