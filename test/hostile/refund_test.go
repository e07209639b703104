//go:build linux

package hostile

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func checkpointing(f *cluster.Framework) { f.Info.Checkpoint = new(true) }

// A launch request stops counting against max_principal_memory when its container ends or the launch is refused.
func TestLargeLaunchesAreRefunded(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{Agent: `max_principal_memory = "16MiB"`})
	f := cluster.Subscribe(t, c, as(mallory))
	f.Run(cluster.Sleeper("task"))
	api := cluster.AgentAPI{T: t, Address: c.Agents[0].Address, Header: mallory.Header()}
	command := cluster.Running("true #" + strings.Repeat("x", 125_000))
	for i := range 140 {
		name := fmt.Sprint(f.ContainerOf("task"), ".", i)
		api.Must(cluster.ContainerCall(launchContainer, name, command, `"resources":[{"name":"cpus","type":"SCALAR","scalar":{"value":99}}]`), 400, "has only")
		api.Must(cluster.ContainerCall(launchContainer, name, command), 200, "")
	}
}
