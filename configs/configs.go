// Package configs embeds the files of this folder that `mezzo local` needs. It imports only the standard library.
package configs

import "embed"

// Files has local.hcl, and the folders policies and networks.
//
//go:embed local.hcl policies networks
var Files embed.FS
