package agent

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestLinuxInfo(t *testing.T) {
	t.Parallel()
	kill := &mesos.CapabilityInfo{Capabilities: []mesos.CapabilityInfo_Capability{mesos.CapabilityInfo_KILL}}
	got, err := linux(&mesos.LinuxInfo{
		CapabilityInfo: kill, BoundingCapabilities: &mesos.CapabilityInfo{}, IpcMode: mesos.LinuxInfo_PRIVATE.Enum(), ShmSize: proto.Uint32(2),
		Seccomp: &mesos.SeccompInfo{ProfileName: proto.String("web.json")},
	})
	if err != nil || !slices.Equal(got.Effective, []string{"CAP_KILL"}) || got.Bounding == nil || len(got.Bounding) != 0 ||
		got.ShmSize != 2<<20 || got.ShareIPC || got.SeccompProfile != "web.json" {
		t.Errorf("got %+v, %v", got, err)
	}
	if got, err := linux(nil); err != nil || got.Asks() {
		t.Errorf("without linux_info: %+v, %v", got, err)
	}
	for says, info := range map[string]*mesos.LinuxInfo{
		"unconfined":                 {Seccomp: &mesos.SeccompInfo{ProfileName: proto.String("x"), Unconfined: proto.Bool(true)}},
		"needs the ipc_mode PRIVATE": {ShmSize: proto.Uint32(1), IpcMode: mesos.LinuxInfo_SHARE_PARENT.Enum()},
		"which mean the same":        {CapabilityInfo: kill, EffectiveCapabilities: kill},
		`unknown capability`:         {EffectiveCapabilities: &mesos.CapabilityInfo{Capabilities: make([]mesos.CapabilityInfo_Capability, 1)}},
	} {
		if _, err := linux(info); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%v: got error %v, want %q", info, err, says)
		}
	}
}
