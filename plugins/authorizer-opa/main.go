// Command authorizer-opa is an authorizer plugin that uses Rego policies.
package main

import (
	"github.com/mezzo-cluster/mezzo/internal/garbage"
	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/opa"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

// A tenant's request can take many times its size in memory, so garbage must not multiply that.
const (
	gcPercent = 50
	ballast   = 24 << 20
)

func main() {
	defer garbage.Limit(gcPercent, ballast)()
	serve.Authorizer("opa", "0.1.0", opa.New, serve.Doc("Decides who can do and see what, with policies in Rego."))
}
