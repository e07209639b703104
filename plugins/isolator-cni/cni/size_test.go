//go:build linux

package cni

import (
	"fmt"
	"testing"

	"github.com/containernetworking/cni/libcni"
)

func TestNetworkSize(t *testing.T) {
	t.Parallel()
	local := func(kind, ipam string) string {
		return fmt.Sprintf(`{"type": %q, "ipam": {"type": "host-local", %s}}`, kind, ipam)
	}
	for plugins, want := range map[string]int{
		local("bridge", `"subnet": "10.0.1.0/24"`):                                                          253,
		local("bridge", `"subnet": "10.0.0.0/16"`):                                                          bridgePorts,
		local("ptp", `"subnet": "10.0.0.0/16"`):                                                             65533,
		local("ptp", `"subnet": "10.0.1.0/24", "gateway": "10.0.9.1"`):                                      254,
		local("ptp", `"subnet": "10.0.0.0/16", "rangeStart": "10.0.0.250", "rangeEnd": "10.0.1.9"`):         16,
		local("ptp", `"ranges": [[{"subnet": "10.0.1.0/28"}, {"subnet": "10.0.2.0/28"}]]`):                  26,
		local("ptp", `"ranges": [[{"subnet": "fd00::/64"}], [{"subnet": "10.0.2.0/28"}]]`):                  13,
		local("ptp", `"subnet": "fd00::/48"`):                                                               plenty,
		local("ptp", `"subnet": "fd00::/64", "rangeStart": "fd00::1:0:0:0", "rangeEnd": "fd00::1:0:0:f"`):   16,
		local("ptp", `"subnet": "fd00::/120"`):                                                              254,
		local("ptp", `"subnet": "nonsense"`):                                                                0,
		`{"type": "tuning"}, ` + local("ptp", `"subnet": "10.0.1.0/29"`):                                    5,
		`{"type": "mesos-cni-port-mapper", "delegate": ` + local("bridge", `"subnet": "10.0.1.0/25"`) + `}`: 125,
		`{"type": "bridge", "ipam": {"type": "dhcp"}}`:                                                      0,
	} {
		list, err := libcni.NetworkConfFromBytes([]byte(`{"cniVersion": "1.0.0", "name": "n", "plugins": [` + plugins + `]}`))
		if err != nil {
			t.Fatal(err)
		}
		if got := (&network{list: list}).size(); got != want {
			t.Errorf("%s: got %d, want %d", plugins, got, want)
		}
	}
}
