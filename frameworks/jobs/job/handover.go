package job

import "fmt"

// Handover copies the files that an instance has at a path into the new local volume that an update mounts there.
// No instance gets the volume until then.
type Handover struct {
	Job   string `json:"job"`
	Index int    `json:"index"`
	// Volume is the block that has asked for the volume.
	Volume Volume `json:"volume"`
	// From is the anonymous volume that has the files. If it's empty, they are in the container of an instance,
	// which the next fields describe.
	From     string `json:"from,omitempty"`
	Instance string `json:"instance,omitempty"`
	Task     string `json:"task,omitempty"`
	Revision int    `json:"revision,omitempty"`
	// Spare is the name for the copy that the agent makes while the instance still runs.
	Spare string `json:"spare,omitempty"`
	// Secured is set once the agent has made that copy. Until then, the update doesn't stop the instance.
	Secured bool `json:"secured,omitempty"`
	// Forced lets the update go on without the files, if the agent can't secure them.
	Forced bool `json:"forced,omitempty"`
	// Failure says why the latest attempt has failed.
	Failure string `json:"failure,omitempty"`
}

// Awaited returns the handover that the volume waits for, or nil.
func (v *LocalVolume) Awaited() *Handover {
	if v.State != VolumeNew { // a user has imported or restored other data
		return nil
	}
	return v.Handover
}

// HandoverStatus describes the handover that a volume waits for. After a failure, it says what the user can do.
func (v *LocalVolume) HandoverStatus() string {
	h := v.Handover
	switch {
	case h.Failure == "":
		return fmt.Sprintf("the files at %.200s are being copied into the volume %.100q on %.200s", h.Volume.Path, v.Name, v.At.Host)
	case h.Secured:
		return fmt.Sprintf("can't copy the files at %.200s into the volume %.100q: %s; the volume %.150s has them as they were before the "+
			"instance stopped, and `mezzo job volume export` and `import` bring them over; "+
			"to start with an EMPTY volume, run: mezzo job abandon %s %.200s",
			h.Volume.Path, v.Name, h.Failure, h.Spare, h.Job, v.At.Host)
	}
	return fmt.Sprintf("can't copy the files at %.200s into the volume %.100q: %s; to go on WITHOUT them, run the job with --force",
		h.Volume.Path, v.Name, h.Failure)
}
