//go:build linux

// Command isolator-linux is the container runtime for Linux. It sets up namespaces, mounts, users, capabilities and
// seccomp. An agent that uses the linux launcher starts this plugin automatically.
package main

import (
	"context"
	"runtime"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/internal/sys/memsize"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/plugins/internal/resolver"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-linux/linux"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

func main() {
	resolver.Main()
	runtime.GOMAXPROCS(1) // handing work to another thread usually costs more than doing it; system calls still run in parallel
	kernel.Reserve()
	kernel.CalmMonitor()
	memsize.ReturnWhenIdle()
	memsize.Pace(context.Background(), memsize.Bursty, func() int64 { return 0 })
	serve.Isolator("linux", version.Mezzo(), linux.New, serve.Abilities(linux.Abilities...),
		serve.Doc("Runs containers in the namespaces of Linux. Agents load it by themselves, so it needs no block."))
}
