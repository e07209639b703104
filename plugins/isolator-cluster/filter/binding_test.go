//go:build linux

package filter

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

func TestBoundPortsAreOpenOnlyAtTheirAddress(t *testing.T) {
	a, _, outside := newMachines(t)
	a.ip("addr add 192.0.2.7/32 dev lo")
	labels := map[string]string{clusternet.BindLabel: "192.0.2.7:31000,192.0.2.7:31002", clusternet.ExposeLabel: "81/tcp=*"}
	forwards := append(both(31000, 80), clusternet.Forward{MachinePort: 31002, ContainerPort: 81, Protocol: clusternet.TCP})
	admin := a.start("admin", "10.112.1.1", labels, append(forwards, both(31001, 80)...)...)
	for _, client := range []space{outside, a.space, a.start("web", "10.112.1.2", nil).space} {
		client.expectBoth("192.0.2.7:31000", "admin")
		client.expectBoth("192.0.2.1:31000", refused)
		client.expect("tcp", "192.0.2.7:31002", "admin")
		client.expect("tcp", "192.0.2.1:31002", refused)
		client.expect("tcp", "192.0.2.1:31001", "admin")
	}
	a.expect("tcp", "127.0.0.1:31000", refused)
	a.remove(admin)
	a.start("next", "10.112.1.3", nil, both(31000, 80)...)
	outside.expect("tcp", "192.0.2.1:31000", "next")
}
