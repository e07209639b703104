//go:build linux

// Command isolator-cluster is an isolator plugin that connects containers to the cluster network, which spans all agents.
//
// The network outlives the plugin. When its agent has stopped for good, `isolator-cluster remove DATA_DIR` removes the
// network from the machine. DATA_DIR is the plugin's folder in the agent's work_dir.
//
// `isolator-cluster probe [WIREGUARD_GO]` prints the machine's missing requirements as JSON, for `mezzo cluster` and `mezzo doctor`.
// `isolator-cluster firewall NEEDS` prints, as JSON, the traffic that the machine's firewalls block and the commands to allow it.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"runtime"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/internal/sys/memsize"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-cluster/filter"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-cluster/network"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == "remove" {
		os.Exit(remove(os.Args[2:]))
	}
	if len(os.Args) > 1 && os.Args[1] == "probe" {
		os.Exit(probe(os.Args[2:]))
	}
	if len(os.Args) == 3 && os.Args[1] == "firewall" {
		os.Exit(firewall(os.Args[2]))
	}
	runtime.GOMAXPROCS(1) // the kernel does most of the work, under one lock; system calls still run in parallel
	kernel.CalmMonitor()
	memsize.ReturnWhenIdle()
	memsize.Pace(context.Background(), memsize.Bursty, func() int64 { return 0 })
	serve.Isolator("cluster", version.Number(), network.New, serve.Abilities(isolator.CanConnectEarly),
		serve.Doc("Connects containers to the network cluster: one encrypted network across all agents, in which teams are kept apart."))
}

func probe(args []string) int {
	wireguardGo := append(args, "")[0]
	if err := json.NewEncoder(os.Stdout).Encode(network.Probe(wireguardGo)); err != nil {
		return 1
	}
	return 0
}

func firewall(needsJSON string) int {
	var needs filter.Needs
	if err := json.Unmarshal([]byte(needsJSON), &needs); err != nil {
		fmt.Fprintln(os.Stderr, "read the argument of the command firewall:", err)
		return 2
	}
	blockages, err := filter.FindBlockages(context.Background(), needs)
	if err == nil {
		err = json.NewEncoder(os.Stdout).Encode(blockages)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func remove(args []string) int {
	if len(args) != 1 {
		fmt.Fprintln(os.Stderr, "usage: isolator-cluster remove DATA_DIR")
		return 2
	}
	if err := network.Remove(args[0]); err != nil {
		fmt.Fprintln(os.Stderr, "remove the network cluster:", err)
		return 1
	}
	return 0
}
