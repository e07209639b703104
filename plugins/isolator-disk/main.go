//go:build linux

// Command isolator-disk is an isolator plugin that measures and limits what containers write to the disk.
package main

import (
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-disk/disk"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

func main() {
	kernel.CalmMonitor()
	serve.Isolator("disk", version.Number(), disk.New, serve.Doc("Measures what containers write to the disk, and ends or stops those that write more than they have."))
}
