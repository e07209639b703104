package agent

import (
	"slices"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// A tenant's own server can delay a launch for hours. By then, others have the ports and GPUs of the tasks that were killed meanwhile.
func TestStartingExecutorLosesItsFirstTask(t *testing.T) {
	t.Parallel()
	mapped := with(mappingPort)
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

// resizes returns the Resize effects of the last step.
func (r *rig) resizes() (all []Resize) {
	for _, e := range r.did {
		if resize, ok := e.(Resize); ok {
			all = append(all, resize)
		}
	}
	return all
}

// A launch gives up what its killed tasks had, and the other tasks keep waiting for it.
func TestStartingExecutorShrinks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.say(inExecutor("large", true, uses(t, "mem:512")))
	if r.say(inExecutor("tiny", false, uses(t, "mem:1"))); len(r.resizes()) > 0 {
		t.Errorf("it grows before it has started: %v", describeAll(r.did))
	}
	r.killTask("large")
	got := r.resizes()
	if len(got) != 1 || got[0].Resources.Amount("mem").Float() != 1 {
		t.Fatalf("%v", describeAll(r.did))
	}
	r.step(Resized{Container: got[0].Container})
	r.subscribeExecutor("e")
	if !r.a.task("f1", "tiny").delivered() {
		t.Errorf("%v", describeAll(r.log))
	}
}

// If it's too late to shrink the launch, the memory counts as kept.
func TestExecutorStartsWithMemoryOfKilledTask(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.say(inExecutor("large", true, uses(t, "mem:512")))
	r.say(inExecutor("tiny", false, uses(t, "mem:1")))
	r.killTask("large")
	c := r.subscribeExecutor("e")
	for range 2 { // it gets a second chance
		r.step(Resized{Container: c, Err: "no", Overdrawn: true})
	}
	if !slices.Contains(describeAll(r.log), "destroy") {
		t.Errorf("%v", describeAll(r.log))
	}
}

// Until a launch or a Resize is over, it could mount the volume of the disk's next owner.
func TestExecutorLosesDiskBeforeItIsMounted(t *testing.T) {
	t.Parallel()
	const disk = `{"name":"disk","type":"SCALAR","scalar":{"value":10},"role":"db",
		"disk":{"source":{"type":"MOUNT","mount":{"root":"/mnt"}},"persistence":{"id":"v"},"volume":{"mode":"RW","container_path":"v"}}}`
	for _, when := range []string{"launching", "resizing", "mounted"} {
		r := newRig(t, func(cfg *Config) { cfg.Resources, _ = cfg.Resources.Add(parse(t, "["+disk+"]")) })
		r.register()
		var c string
		if when != "launching" {
			r.say(inExecutor("stays", true))
			c = r.subscribeExecutor("e")
		}
		r.say(inExecutor("t1", when == "launching", uses(t, "["+disk+"]")))
		switch when {
		case "mounted":
			r.step(Resized{Container: c})
			r.report(c, 1, mesos.TaskState_TASK_FINISHED, nil)
		default:
			r.say(inExecutor("waits", false))
			r.killTask("t1")
		}
		if slices.Contains(describeAll(r.did), "destroy") == (when == "mounted") {
			t.Errorf("%s: %v", when, describeAll(r.log))
		}
	}
}
