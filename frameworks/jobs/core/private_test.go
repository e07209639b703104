package core

import (
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

const internalNetwork = `; private_network "back" { internal = true }`

// onCluster submits three instances of db on the network "cluster".
func (w *world) onCluster(task string) job.Receipt {
	w.Helper()
	s := w.parse(service("db", 3, "v1", `networks = ["cluster"]; `+task, ""))
	w.must(s.Jobs[0].ChooseNetwork(job.Site{HasCluster: true}, nil))
	r, err := w.Submit(s)
	w.done(r, err)
	return r
}

func TestPrivateNetworksNeedAnAgentThatEnforcesThem(t *testing.T) {
	w := guarded(t)
	for _, m := range w.machines {
		m.Attributes[clusternet.Attribute] = "true"
	}
	w.pass(1)
	w.onCluster(internalNetwork)
	w.pass(5)
	if why := w.state.Job("db").Waiting; len(w.tasks) > 0 || !strings.Contains(why, "can't keep private networks") {
		t.Errorf("%v run, and the job waits because %q", w.running(), why)
	}
	w.machines[1].Attributes[clusternet.PrivateAttribute] = "true"
	w.pass(10)
	w.equal(w.running(), "[0:v1@a1 1:v1@a1 2:v1@a1]")
}

// A member becomes ready only once it reaches a majority. Members that move to an internal network one at a time never would.
func TestMembersMoveToAnInternalNetworkTogether(t *testing.T) {
	for name, task := range map[string]string{"plain": `port "http" {} health {}`, "named": namedMember, "with volumes": checkedMember} {
		t.Run(name, func(t *testing.T) {
			w := guarded(t)
			for _, m := range w.machines {
				m.Attributes[clusternet.Attribute], m.Attributes[clusternet.PrivateAttribute] = "true", "true"
			}
			w.pass(1)
			w.onCluster(task)
			w.pass(40)
			isNew := func(i *job.Instance) bool { return i.Version == 2 }
			w.always = func() {
				all := w.state.Instances("db")
				if slices.ContainsFunc(all, isNew) && job.Count(all, (*job.Instance).Serving) > job.Count(all, isNew) {
					t.Fatalf("old members wait for a new one that can't reach them: %v", w.running())
				}
			}
			if r := w.onCluster(task + internalNetwork); r.Gaps["db"] == "" {
				t.Error("the gap isn't announced")
			}
			w.pass(40)
			if j := w.state.Job("db"); j.Stable != 2 || job.Count(w.state.Instances("db"), isNew) != 3 {
				t.Errorf("version %d is stable, and %v run", j.Stable, w.running())
			}
		})
	}
}
