//go:build linux

// Command volume-csi is a volume plugin for drivers of the Container Storage Interface (CSI).
package main

import (
	"github.com/mezzo-cluster/mezzo/plugins/volume-csi/csi"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

// version is the plugin's version.
const version = "0.1.0"

func main() {
	serve.Volume("csi", version, csi.New, serve.AtExit(csi.RemoveSockets),
		serve.Doc("Mounts volumes with drivers of the Container Storage Interface (CSI)."))
}
