package hosttest

import (
	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/localca"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// Aliases that let tests load configurations and create certificates.
//
//nolint:revive // the originals have the comments
type (
	CertificateMachine = certificate.Machine
	ConfigAttribute    = config.Attribute
	ConfigBlock        = config.Block
	ConfigTLS          = config.TLS
)

// Aliases that let tests load configurations and create certificates.
var (
	InitCA             = localca.Init
	ConfigBlocks       = config.Blocks
	LoadConfig         = config.Load
	LoadUnlockedConfig = config.LoadUnlocked
)
