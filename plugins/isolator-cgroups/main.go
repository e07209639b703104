//go:build linux

// Command isolator-cgroups is an isolator plugin that limits containers with Linux control groups.
package main

import (
	"context"
	"runtime"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/internal/sys/memsize"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-cgroups/cgroups"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

func main() {
	runtime.GOMAXPROCS(1) // waking another thread takes longer than most steps of a call; system calls still run side by side
	kernel.CalmMonitor()
	memsize.ReturnWhenIdle()
	memsize.Pace(context.Background(), memsize.Bursty, func() int64 { return 0 })
	serve.Isolator("cgroups", version.Number(), cgroups.New,
		serve.Doc("Limits containers with control groups, version 1 or 2: cpu, memory, pids and devices."))
}
