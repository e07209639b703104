package jobproto

import "slices"

const (
	// SyncLabel plus a container_path is a label key. If the label is "true", an upload may update a volume that's already filled.
	SyncLabel = "file_sync:"
	// SyncOption is the mount option that the agent uses to pass SyncLabel to the runtime.
	SyncOption = "x-sync"
)

// CutSync reports whether a mount has SyncOption, and returns the other options.
func CutSync(options []string) (found bool, rest []string) {
	rest = slices.DeleteFunc(slices.Clone(options), func(option string) bool { return option == SyncOption })
	return len(rest) < len(options), rest
}
