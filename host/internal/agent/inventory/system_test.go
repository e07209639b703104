package inventory

import (
	"runtime"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

func TestUpgradesKeepTheAgentsID(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		saved, configured string
		keeps             bool
	}{
		"release without the attributes": {"rack:r1", "rack:r1", true},
		"older kernel":                   {"rack:r1;os:" + runtime.GOOS + ";os_version:2.6.32", "rack:r1", true},
		"the site's own os":              {"os:centos;rack:r1", "os:centos;rack:r1", true},
		"the site's os has changed":      {"os:centos", "os:debian", false},
		"another rack":                   {"rack:r1", "rack:r2", false},
	} {
		saved, _ := resource.ParseAttributes(c.saved)
		configured, _ := resource.ParseAttributes(c.configured)
		info := &mesos.AgentInfo{Hostname: new("a"), Attributes: wire.AttributesToMesos(saved)}
		before, _ := proto.Marshal(info)
		info.Attributes = ignoringSystem(info.GetAttributes(), wire.AttributesToMesos(withDefaults(configured, systemAttributes())))
		if err := agent.Compatible(before, info); (err == nil) != c.keeps {
			t.Errorf("%s: %v", name, err)
		}
	}
}
