// Command hook-cluster is the masters' plugin of the network cluster. It gives agents their blocks of addresses.
package main

import (
	"github.com/mezzo-cluster/mezzo/plugins/hook-cluster/leaser"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

// version is the plugin's version.
const version = "0.1.0"

func main() {
	serve.Hook("cluster", version, leaser.New,
		serve.Doc("Gives agents their blocks of addresses on the network cluster. Agents need the isolator cluster, under the same name."))
}
