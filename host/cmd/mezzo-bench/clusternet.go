package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

func newClusterNetwork(r *report, bin *string) *cobra.Command {
	containers, rounds := 100, 3
	cmd := &cobra.Command{
		Use: "cluster-network", Short: "Measure containers on the network cluster, beside a CNI bridge",
		Long: `Launches containers all at once, and kills them: on the network cluster, on a CNI bridge, and without
a network of their own. The three take turns on one agent, and the figures are medians. The whole
benchmark runs in its own network namespace. Requires root and the Debian packages
containernetworking-plugins and iptables.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			leak.OwnNetwork()
			ctx, cancel := context.WithTimeout(cmd.Context(), 20*time.Minute)
			defer cancel()
			return withNetworks(ctx, *bin, containers, func(c *cluster) error {
				figures, err := compareNetworks(ctx, c, containers, max(rounds, 1))
				if err != nil {
					return fmt.Errorf("%w%s", err, c.logTail())
				}
				return r.print(append(c.configuration(), bridgePlugins), figures)
			})
		},
	}
	cmd.Flags().IntVar(&containers, "containers", containers, "how many containers to launch at once")
	cmd.Flags().IntVar(&rounds, "rounds", rounds, "how often to measure each network")
	return cmd
}

// withNetworks runs a cluster that has the network cluster and a CNI bridge while something is measured.
func withNetworks(ctx context.Context, bin string, containers int, measure func(*cluster) error) (err error) {
	dir, err := os.MkdirTemp("", "mezzo-bench-cni-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if _, err := writeBridge(dir); err != nil {
		return err
	}
	isolators := cniPlugin(dir) + `plugin "isolator" "cluster" {}` + "\n"
	c, err := startClusterWith(ctx, bin, containers, `plugin "hook" "cluster" {}`+"\n", isolators)
	if err != nil {
		return err
	}
	return errors.Join(measure(c), c.stopWithNetwork())
}

// compareNetworks alternates between the networks, so that a change in the machine's speed affects all of them alike.
func compareNetworks(ctx context.Context, c *cluster, containers, rounds int) ([]figure, error) {
	const machine = ""
	launches, destroys := map[string][]float64{}, map[string][]float64{}
	for round := range rounds + 1 {
		for _, network := range []string{clusternet.Name, bridgeName, machine} {
			if round == 0 { // a network's first container makes what all share
				if _, _, err := launchConnected(ctx, c, network, 1); err != nil {
					return nil, err
				}
				continue
			}
			launch, destroy, err := launchConnected(ctx, c, network, containers)
			if err != nil {
				return nil, err
			}
			launches[network], destroys[network] = append(launches[network], launch), append(destroys[network], destroy)
		}
	}
	compare := func(what string, seconds map[string][]float64) []figure {
		middle := func(network string) float64 { return median(seconds[network]) }
		return []figure{
			{"cluster_" + what + "_seconds", "s", middle(clusternet.Name), fmt.Sprintf("%.2f", middle(bridgeName)/3)},
			{"bridge_" + what + "_seconds", "s", middle(bridgeName), ""},
			{"no_network_" + what + "_seconds", "s", middle(machine), ""},
		}
	}
	return append(compare("launch", launches), compare("destroy", destroys)...), nil
}

// stopWithNetwork stops the cluster, and removes the network, which would outlive the agent.
func (c *cluster) stopWithNetwork() error {
	remove := exec.Command(filepath.Join(c.bin, "isolator-cluster"), "remove", filepath.Join(c.dir, "agent", "plugins", "isolator-cluster"))
	out, err := remove.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("remove the network: %w: %s", err, out)
	}
	return errors.Join(err, c.stop())
}
