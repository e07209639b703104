package jobproto

const (
	// VolumeLabel is the prefix of a task label. The rest of the key names a volume of the driver "local", and the value is the
	// volume's ID or VolumeExists. The agent never creates such a volume: if it's missing or has another ID, the launch fails.
	VolumeLabel = "mezzo.volume:"
	// VolumeExists is the value of VolumeLabel for a volume that must exist, whatever its ID is.
	VolumeExists = "exists"

	// ImageVolumesLabel, on a task, asks which of its image's VOLUME paths have no mount. If there are any, the status
	// TASK_RUNNING has a label with the same key, and the paths as a JSON list.
	ImageVolumesLabel = "mezzo.image_volumes"
	// RefuseImageVolumes is the value of ImageVolumesLabel for a task that must not start with such paths on an agent with the driver
	// "local". The task fails instead, and its last status has the list.
	RefuseImageVolumes = "refuse"
)
