package volume

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

var machineA, machineB = fleet.Machine{Host: "a", Port: 5051}, fleet.Machine{Host: "b", Port: 5051}

// newVolumes returns a Volumes that starts with the given homes. The hosts a and b have the agents a-1 and b-1.
func newVolumes(homes map[string][]job.Home) (*Volumes, *fleet.Fleet) {
	s := &step.State{}
	fl := fleet.New(s, nil)
	fl.SetList([]*fleet.Agent{{ID: "a-1", Host: "a", Port: 5051}, {ID: "b-1", Host: "b", Port: 5051}})
	return New(s, fl, homes, nil), fl
}

func version(name string, v job.Volume) *job.Version {
	v.Name = "data"
	return &job.Version{Sharing: &job.Sharing{}, Spec: job.Spec{Name: name, Type: job.Service, Count: new(1), Task: job.Task{Volumes: []job.Volume{v}}}}
}

// launch starts a version's first instance on the host a.
func launch(vs *Volumes, v *job.Version) *job.Instance {
	i := &job.Instance{ID: v.Spec.Name + ".1", Job: v.Spec.Name, Agent: "a-1", Host: "a", Phase: job.Running}
	vs.Bind(&job.Job{Name: i.Job, Versions: []*job.Version{v}}, i, v, 5051, "")
	return i
}

func TestOneWriter(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first, second job.Volume
		onA, onB      bool // whether the second writer is blocked on host a and on host b
	}{
		"a local volume":          {job.Volume{}, job.Volume{}, true, false},
		"a driver's volume":       {job.Volume{Driver: "nfs"}, job.Volume{Driver: "nfs"}, true, true},
		"another driver's volume": {job.Volume{Driver: "nfs"}, job.Volume{Driver: "ebs"}, false, false},
		"a reader":                {job.Volume{}, job.Volume{ReadOnly: true}, false, false},
		"after a reader":          {job.Volume{ReadOnly: true}, job.Volume{}, false, false},
		"both share":              {job.Volume{Shared: true}, job.Volume{Shared: true}, false, false},
		"only the first shares":   {job.Volume{Shared: true}, job.Volume{}, true, false},
		"only the second shares":  {job.Volume{}, job.Volume{Shared: true}, true, false},
	} {
		for _, secondJob := range []string{"db", "other"} {
			vs, _ := newVolumes(nil)
			first, second := version("db", c.first), version(secondJob, c.second)
			i := launch(vs, first)
			i.Phase = job.Killing // an instance counts as a writer until it has ended
			claim := vs.ClaimsOf(second, nil, false)[0]
			if onA, onB := claim.Blocker(machineA) == i, claim.Blocker(machineB) == i; onA != c.onA || onB != c.onB {
				t.Errorf("%s, for %s: blocked on a: %t, on b: %t", name, secondJob, onA, onB)
			}
			vs.RemoveWriter(i, &first.Spec.Task)
			if vs.ClaimsOf(second, nil, false)[0].Blocker(machineA) != nil {
				t.Errorf("%s, for %s: an instance that has ended still blocks", name, secondJob)
			}
		}
	}
}

func TestIndexStaysWithItsData(t *testing.T) {
	t.Parallel()
	before, _ := newVolumes(nil)
	v := version("db", job.Volume{})
	launch(before, v)

	vs, fl := newVolumes(before.Out.Change.Homes) // as after a restart
	fl.SetList([]*fleet.Agent{{ID: "a-2", Host: "a", Port: 5051}, {ID: "b-1", Host: "b", Port: 5051}})
	claim := vs.ClaimsOf(v, nil, false)[0]
	if !claim.Allows(0, machineA) || claim.Allows(0, machineB) {
		t.Errorf("index 0 isn't tied to its machine: %v", claim.Pins(0))
	}
	if claim.Allows(1, machineA) || !claim.Allows(1, machineB) {
		t.Error("index 1 must go anywhere but to the data of index 0")
	}
	if !vs.Abandon("db", "a", func(string) *job.Job { return nil })["db"] || !vs.ClaimsOf(v, nil, false)[0].Allows(0, machineB) {
		t.Error("index 0 can't move after its data was abandoned")
	}
}

func TestInstanceThatNeverRanLeavesNoHome(t *testing.T) {
	t.Parallel()
	vs, _ := newVolumes(nil)
	v := version("db", job.Volume{})
	vs.Unsettle(launch(vs, v), &v.Spec.Task)
	if homes := vs.HomesOf("data", "db"); len(homes) > 0 {
		t.Errorf("got %v", homes)
	}
	launch(vs, v)
	second := &job.Instance{ID: "db.2", Job: "db", Agent: "a-1", Host: "a"}
	vs.Bind(&job.Job{Name: "db", Versions: []*job.Version{v}}, second, v, 5051, "")
	vs.Unsettle(second, &v.Spec.Task) // the volume's location must be kept, because the first instance may have written data
	if len(vs.HomesOf("data", "db")) != 1 {
		t.Error("the home of the first instance is lost")
	}
}

func TestUnreachableWriterIsAwaitedUntilItsAgentHasASuccessor(t *testing.T) {
	t.Parallel()
	vs, fl := newVolumes(nil)
	v := version("db", job.Volume{Driver: "nfs"})
	i := launch(vs, v)
	i.Phase, i.TaskState = job.Unreachable, "TASK_UNREACHABLE"
	fl.SetList(nil)
	if why := vs.ClaimsOf(v, nil, false)[0].InUse(i); !vs.MayWrite(i, v) || !strings.Contains(why, "mezzo job abandon db a") {
		t.Errorf("it isn't awaited, or the advice is %q", why)
	}
	fl.SetList([]*fleet.Agent{{ID: "a-2", Host: "a", Port: 5051}})
	if vs.MayWrite(i, v) {
		t.Error("it's still awaited")
	}
}
