package main

import (
	"bufio"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

//go:embed peers/docker.sh
var dockerScript string

func newDocker(r *report, bin *string) *cobra.Command {
	var containers int
	cmd := &cobra.Command{
		Use: "docker", Short: "Compare starting a container with a network with Docker", Args: cobra.NoArgs,
		Long: `Runs containers that print their address, one at a time: by 'mezzo run' on the network cluster and on
a CNI bridge, and by 'docker run' on Docker's bridge. The three take turns, and the figures are medians.
The whole benchmark runs in its own network namespace. Requires root and 'scripts/deps benchmarks'.`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := isolate(); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), 20*time.Minute)
			defer cancel()
			return withNetworks(ctx, *bin, 1, func(c *cluster) (err error) {
				docker, err := c.startPeer("docker.io/usr/bin/docker", dockerScript)
				if err != nil {
					return err
				}
				defer func() { err = docker.stop(err) }()
				version, err := docker.await(ctx, "version", "--format", "{{.Server.Version}}")
				if err != nil {
					return err
				}
				figures, err := besideDocker(ctx, c, docker, containers)
				if err != nil {
					return err
				}
				return r.print(append(c.configuration(), bridgePlugins, "Docker "+version), figures)
			})
		},
	}
	countFlag(cmd, &containers, "containers", 20, "how many containers to run on each network")
	return cmd
}

func besideDocker(ctx context.Context, c *cluster, docker *peer, containers int) (figures []figure, err error) {
	if err := writeImage(c.images()); err != nil {
		return nil, err
	}
	if _, err := docker.await(ctx, "load", "--input", filepath.Join(c.images(), imageName+".tar")); err != nil {
		return nil, err
	}
	networks := []string{clusternet.Name, bridgeName, "docker"}
	starts, ends := map[string][]float64{}, map[string][]float64{}
	for range containers + 1 { // round 0 unpacks the image and sets up each network
		for _, network := range networks {
			run := exec.CommandContext(ctx, filepath.Join(c.bin, "mezzo"),
				"run", "--master", c.master, "--quiet", "--network", network, "--image", imageName, "--")
			if network == "docker" { // with the limits that are Mezzo's defaults
				run = docker.command(ctx, "run", "--rm", "--cpu-shares", "102", "--memory", "32m", imageName)
			}
			start, end, err := timeContainer(run)
			if err := cmp.Or(err, c.awaitDisconnected(ctx), backoff.Sleep(ctx, 100*time.Millisecond)); err != nil {
				return nil, err
			}
			starts[network], ends[network] = append(starts[network], start), append(ends[network], end)
		}
	}
	for i, name := range []string{"mezzo_cluster", "mezzo_bridge", "docker"} {
		figures = append(figures,
			figure{name + "_output_ms", "ms", median(starts[networks[i]][1:]), ""},
			figure{name + "_exit_ms", "ms", median(ends[networks[i]][1:]), ""})
	}
	return figures, nil
}

// timeContainer runs a container that prints its IP address. It returns the milliseconds until that output, and until
// run exits.
func timeContainer(run *exec.Cmd) (output, exit float64, err error) {
	run.Args, run.Stderr = append(run.Args, busybox, "ip", "-4", "-o", "address", "show", "eth0"), os.Stderr
	stdout, err := run.StdoutPipe()
	began := time.Now()
	if err := cmp.Or(err, run.Start()); err != nil {
		return 0, 0, err
	}
	line, err := bufio.NewReader(stdout).ReadString('\n')
	output = milliseconds(time.Since(began))
	if err := errors.Join(run.Wait(), err); err != nil || !strings.Contains(line, " inet ") {
		return 0, 0, errors.Join(fmt.Errorf("%s failed, and printed %q", run, line), err)
	}
	return output, milliseconds(time.Since(began)), nil
}

// withNetworks calls measure with a running cluster that has the cluster network and a CNI bridge.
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

// stopWithNetwork stops the cluster, and removes the network, which would outlive the agent.
func (c *cluster) stopWithNetwork() error {
	remove := exec.Command(filepath.Join(c.bin, "isolator-cluster"), "remove", filepath.Join(c.dir, "agent", "plugins", "isolator-cluster"))
	out, err := remove.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("remove the network: %w: %s", err, out)
	}
	return errors.Join(err, c.stop())
}
