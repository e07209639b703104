package builtin

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/network"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

const networkBlocks = `
# These two make the network "cluster", on which each container has an address, and reaches its team's jobs by their names.
plugin "hook" "cluster" {
  config {
    range = %q
  }
}

plugin "isolator" "cluster" {}
`

// noNetwork returns the reason why tasks can't join the cluster network. If they can, it sets c.networkRange and
// returns "". A local cluster doesn't need WireGuard.
func (c *Cluster) noNetwork(ctx context.Context) string {
	for _, program := range []string{network.HookProgram, network.IsolatorProgram} {
		if why := c.lacks(program); why != "" {
			return why
		}
	}
	lacks, err := network.Probe(ctx, c.programs, "")
	if err == nil && lacks.NFTables == "" {
		c.networkRange, err = c.chooseRange()
	}
	if err != nil {
		return err.Error()
	}
	return lacks.NFTables
}

// chooseRange returns the saved address range, or picks a free range and saves it. The range must survive a restart,
// because address leases outlive the process, and so do the containers of a killed cluster.
func (c *Cluster) chooseRange() (string, error) {
	file := filepath.Join(c.Dir, "network-range")
	if text, err := textfile.Read(file); err == nil {
		saved, err := network.ParseRange(strings.TrimSpace(string(text)))
		if err != nil {
			return "", fmt.Errorf("%s: %w", file, err)
		}
		if err := network.ReadRoutes().Foreign().Check(saved); err != nil {
			return "", fmt.Errorf("%w; for a cluster with another range, pass another --data", err)
		}
		return saved.String(), nil
	}
	free, err := network.ReadRoutes().FreeRange()
	if err != nil {
		return "", fmt.Errorf("%w; write a free one to %s", err, file)
	}
	return free.String(), os.WriteFile(file, fmt.Appendln(nil, free), 0o600)
}
