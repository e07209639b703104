package jobproto

// Capture is an agent's answer to POST /volumes/capture, which copies a task's folder into a new volume once the task has ended.
type Capture struct {
	State CaptureState `json:"state"`
	// ID is the new volume's ID in the state CaptureDone.
	ID string `json:"id,omitempty"`
	// Error says why the latest attempt to copy has failed.
	Error string `json:"error,omitempty"`
}

// CaptureState is how far a Capture has come.
type CaptureState string

// The states of a Capture.
const (
	CapturePreparing CaptureState = "preparing" // the agent makes a spare copy, while the task keeps running
	CaptureRefused   CaptureState = "refused"   // the spare copy has failed, so stopping the task would lose its files
	CaptureReady     CaptureState = "ready"     // the agent waits for the task to end
	CaptureCopying   CaptureState = "copying"   // the task has ended; after a failure, the next request starts another attempt
	CaptureDone      CaptureState = "done"      // the volume has the files, and the spare copy is deleted
	CaptureUnchanged CaptureState = "unchanged" // the task has changed nothing in the folder, so no volume is made
	CaptureChanged   CaptureState = "changed"   // only for a dry run: the task has changed something in the folder
	CaptureFile      CaptureState = "file"      // only for a dry run: the path is a file that the task has written, which can't be copied
	CaptureUnknown   CaptureState = "unknown"   // the task isn't running, and the agent doesn't have its files
)
