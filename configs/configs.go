// Package configs embeds the files of this folder that `mezzo local` and `mezzo cluster` need. It imports only the standard library.
package configs

import "embed"

// Files contains local.hcl, the configuration files for Mezzo's packages, and the "policies" and "networks" folders.
//
//go:embed local.hcl master.hcl agent.hcl jobs.hcl policies networks
var Files embed.FS
