// Command hook-cluster is the masters' plugin for the cluster network. It gives agents their blocks of addresses.
package main

import (
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/plugins/hook-cluster/leaser"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

func main() {
	serve.Hook("cluster", version.Number(), leaser.New,
		serve.Doc("Gives agents their blocks of addresses on the network cluster. Agents need the isolator cluster, under the same name."))
}
