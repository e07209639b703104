package agent

import (
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// With BIDIRECTIONAL, mounts appear on the machine and outlive the task. Policies can only check host paths, so no other volume may use it.
func TestOnlyHostPathsPropagateMounts(t *testing.T) {
	t.Parallel()
	for kind, want := range map[mesos.Volume_Source_Type]string{
		mesos.Volume_Source_HOST_PATH: "shared", mesos.Volume_Source_SANDBOX_PATH: "", mesos.Volume_Source_SECRET: "",
	} {
		host := &mesos.Volume_Source_HostPath{MountPropagation: &mesos.MountPropagation{Mode: mesos.MountPropagation_BIDIRECTIONAL.Enum()}}
		if got := localVolume(&mesos.Volume{Source: &mesos.Volume_Source{Type: &kind, HostPath: host}}).Propagation; got != want {
			t.Errorf("%s: propagation %q, want %q", kind, got, want)
		}
	}
}
