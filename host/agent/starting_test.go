package agent

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// A tenant's own server can delay a launch for hours. By then, others have the ports and GPUs of the tasks that were killed meanwhile.
func TestStartingExecutorLosesItsFirstTask(t *testing.T) {
	t.Parallel()
	mapped := with(func(ti *mesos.TaskInfo) {
		ti.Executor.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), NetworkInfos: []*mesos.NetworkInfo{{
			Name: proto.String("n"), PortMappings: []*mesos.NetworkInfo_PortMapping{{HostPort: proto.Uint32(31000), ContainerPort: proto.Uint32(80)}},
		}}}
	})
	for name, c := range map[string]struct {
		first              []taskOption
		authorizing, stays bool
	}{
		"port":               {first: []taskOption{uses(t, "ports:[31000-31000]"), mapped}},
		"port, not launched": {first: []taskOption{uses(t, "ports:[31000-31000]"), mapped}, authorizing: true},
		"GPU":                {first: []taskOption{uses(t, "gpus:1")}},
		"neither":            {first: []taskOption{uses(t, "cpus:1;ports:[31000-31000]")}, stays: true},
	} {
		r := newRig(t, func(cfg *Config) {
			cfg.Resources, cfg.AuthorizeTasks = parse(t, "cpus:4;mem:4096;gpus:1;ports:[31000-31099]"), c.authorizing
		})
		r.register()
		r.say(inExecutor("t1", true, c.first...))
		r.say(inExecutor("t2", false))
		e := r.a.frameworks["f1"].current["e"]
		if !e.takesTasks() || len(e.queue) != 2 {
			t.Fatalf("%s: %v", name, describeAll(r.log))
		}
		r.killTask("t1")
		if gone := e.container == nil || slices.Contains(describeAll(r.did), "destroy"); gone == c.stays || e.idle() == c.stays {
			t.Errorf("%s: %v", name, describeAll(r.did))
		}
	}
}
