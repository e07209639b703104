// Command authorizer-opa is an authorizer plugin that uses Rego policies.
package main

import (
	"github.com/mezzo-cluster/mezzo/internal/sys/memsize"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/opa"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

func main() {
	opa.ServeShadow()
	memsize.LimitHeap()
	serve.Authorizer("opa", version.Number(), opa.New, serve.Doc("Decides who can do and see what, with policies in Rego."))
}
