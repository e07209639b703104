//go:build windows

// Command isolator-windows is the container runtime for Windows. It uses job objects. An agent on Windows starts it automatically.
package main

import (
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-windows/jobs"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

func main() {
	serve.Isolator("windows", version.Mezzo(), jobs.New, serve.Abilities(jobs.Abilities...),
		serve.Doc("Runs containers in the job objects of Windows. Agents load it by themselves, so it needs no block."))
}
