// Package configs embeds the files of this folder that `mezzo local` and `mezzo cluster` need. It imports only the standard library.
package configs

import "embed"

// Files has local.hcl, the configurations that packages install, and the folders policies and networks.
//
//go:embed local.hcl master.hcl agent.hcl jobs.hcl policies networks
var Files embed.FS
