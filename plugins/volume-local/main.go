//go:build linux

// Command volume-local is a volume plugin whose volumes are on the disk of the agent's machine.
package main

import (
	"github.com/mezzo-cluster/mezzo/plugins/volume-local/local"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

// version is the plugin's version.
const version = "0.1.0"

func main() {
	serve.Volume("local", version, local.New, serve.Doc("Keeps volumes of a limited size on the agent's machine."))
}
