package containerizer

import (
	"context"

	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
)

// Capturer is an optional interface of ManagedVolumes.
type Capturer interface {
	// Capture starts to copy a task's folder into a new volume, or reports on the copy that an equal request has started.
	Capture(ctx context.Context, r CaptureRequest) (jobproto.Capture, error)
}

// CaptureRequest asks for a volume with the files that a task has in a folder when it ends.
type CaptureRequest struct {
	// Volume is the volume to make. Its Principal must be that of the task's framework. Size is in bytes, or 0 for the default.
	Volume VolumeRef
	Size   uint64
	// Spare names a second volume, which gets a copy while the task runs. It shows that the files fit, and outlasts a crash of the agent.
	Spare string
	// Path is the folder in the task's container. A relative path starts in the sandbox.
	Framework, Task, Path string
	// DryRun only asks whether the task has written a file there.
	DryRun bool
}
