package hosttest

import (
	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// Configurations and certificates.
//
//nolint:revive // the originals have the comments
type (
	CertificateMachine = certificate.Machine
	ConfigAttribute    = config.Attribute
	ConfigBlock        = config.Block
	ConfigTLS          = config.TLS
)

// Configurations and certificates.
var (
	InitCA             = certificate.Init
	ConfigBlocks       = config.Blocks
	LoadConfig         = config.Load
	LoadUnlockedConfig = config.LoadUnlocked
)
