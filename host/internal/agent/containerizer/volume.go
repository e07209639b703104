package containerizer

import "github.com/mezzo-cluster/mezzo/sdk/volume"

// Volume is a volume that a driver mounts.
type Volume struct {
	Driver, Name string
	Options      map[string]string
	Capability   volume.Capability
	MustExist    bool   // as in volume.MountRequest
	ID           string // as in volume.MountRequest
	// StageSecrets and PublishSecrets are the secrets that the driver needs to mount the volume. Only the driver gets them.
	StageSecrets, PublishSecrets map[string]string
	// StageReferences and PublishReferences say where to get the secrets that aren't resolved yet.
	StageReferences, PublishReferences map[string]*SecretReference
	// Path is where the container sees the volume. An absolute path must be an existing folder. A path in the sandbox is created.
	Path     string
	ReadOnly bool
}
