package jobproto

import "slices"

const (
	// SyncLabel is the prefix of a task label. The rest of the key is a volume's container_path. If the value is
	// "true", the job's uploaded files may be copied into the volume even if it already has content.
	SyncLabel = "file_sync:"
	// SyncOption is the mount option that the agent uses to pass SyncLabel to the runtime.
	SyncOption = "x-sync"
)

// CutSync reports whether a mount has SyncOption, and returns the other options.
func CutSync(options []string) (found bool, rest []string) {
	rest = slices.DeleteFunc(slices.Clone(options), func(option string) bool { return option == SyncOption })
	return len(rest) < len(options), rest
}
