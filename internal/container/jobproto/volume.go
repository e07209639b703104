package jobproto

const (
	// VolumeLabel is the prefix of a task label. The rest of the key names a "local" volume, and the value is its ID or VolumeExists.
	// The label stops the agent from creating the volume, so the launch fails if the volume is missing or has a different ID.
	VolumeLabel = "mezzo.volume:"
	// VolumeExists is the value of VolumeLabel for a volume that must exist, whatever its ID is.
	VolumeExists = "exists"

	// ImageVolumesLabel is a task label that asks the agent to report the image's VOLUME paths that have no mount. If
	// there are any, the TASK_RUNNING status has a label with the same key, whose value is a JSON list of the paths.
	ImageVolumesLabel = "mezzo.image_volumes"
	// RefuseImageVolumes is a value for ImageVolumesLabel. It makes the task fail instead of starting if a VOLUME path has
	// no mount. The task's last status lists the paths. The value has this effect only on agents with the "local" driver.
	RefuseImageVolumes = "refuse"
)
