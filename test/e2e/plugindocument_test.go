//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Plugins of the same name on a master and an agent see each other's writes. The agent's plugin gets its documents from the disk
// while no master answers.
func TestPluginsShareDocuments(t *testing.T) {
	t.Parallel()
	plugin := buildTestPlugin(t, "hook-reads")
	block := fmt.Sprintf("plugin \"hook\" \"mesh\" {\n  binary = %q\n  sha256 = %q\n}\n", plugin, cluster.Checksum(t, plugin))
	c := cluster.New(t, cluster.Site{Isolators: func(*cluster.Cluster) string { return block }})
	cluster.Write(t, c.Dir, "master.hcl", c.MasterConfig()+block)
	a := c.Agents[0]
	const journal, both = "plugins/hook-mesh/journal", `\[mesh/agents/[\w.-]+@\d+:5 mesh/leader@\d+:5\]`
	onMaster, onAgent := textOf(c.Dir, "master", journal), textOf(a.WorkDir(), journal)
	t.Cleanup(c.Stop)
	c.Master.Start()
	awaitText(t, onMaster, `rights: \{Leading:true Entry:\}`)
	awaitText(t, onMaster, `wrote mesh/leader.*error <nil>`) // the master must write a document before any agent may
	a.Start()
	awaitText(t, onAgent, `wrote mesh/agents/.*error <nil>`)
	awaitText(t, onMaster, both)
	awaitText(t, onAgent, both)

	c.Master.Kill()
	a.Kill()
	if err := os.Remove(filepath.Join(a.WorkDir(), journal)); err != nil {
		t.Fatal(err)
	}
	a.Start()
	awaitText(t, onAgent, `^host has documents: true\nupdate of 2: `+both)
	c.Master.Start()
	awaitText(t, onMaster, `wrote mesh/leader: conflict true`)
	c.Wait()
}
