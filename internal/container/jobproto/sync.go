package jobproto

import "slices"

const (
	// SyncLabel + a container_path names the label that, if "true", lets an upload update the volume that an earlier one has filled.
	SyncLabel = "file_sync:"
	// SyncOption is the option of a mount with which the agent tells that to the runtime.
	SyncOption = "x-sync"
)

// CutSync reports whether a mount has SyncOption, and returns the other options.
func CutSync(options []string) (found bool, rest []string) {
	rest = slices.DeleteFunc(slices.Clone(options), func(option string) bool { return option == SyncOption })
	return len(rest) < len(options), rest
}
