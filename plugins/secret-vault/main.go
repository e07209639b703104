// Command secret-vault is a plugin that reads tasks' secrets from Vault or OpenBao.
package main

import (
	"github.com/mezzo-cluster/mezzo/plugins/secret-vault/vault"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

// version is the plugin's version.
const version = "0.1.0"

func main() {
	serve.Secret("vault", version, vault.New, serve.Doc("Reads secrets from Vault or OpenBao, where it signs in with each task's own identity."))
}
