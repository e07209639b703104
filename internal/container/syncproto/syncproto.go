// Package syncproto defines what a runtime needs to update a volume from an upload: Git's facts about the files, which
// `mezzo job run` adds to the upload, and the order of the deployments, which the scheduler puts into the task's environment.
// It imports nothing, because mezzo-init links it.
package syncproto

// GitFile is the file at the top of an upload that has Git's facts. It's missing if the source isn't in a repository. Each
// fact is one of the letters below, a file's name, and a zero byte.
const GitFile = ".mezzo-git"

// The kinds of facts.
const (
	Committed = "c" // the upload has the file, and so does the current commit
	Ignored   = "i" // the upload has the file, and Git ignores it
	Missing   = "m" // Git tracks the file, but the upload lacks it, as in a sparse checkout
)

// Variable is the environment variable with the decimal fields of an Order, separated by a space.
const Variable = "MEZZO_SYNC"

// Order places a task's uploads among those of all tasks that share its volumes. Its fields are Unix times in nanoseconds.
type Order struct {
	// Deployed is when the uploads were deployed. They never replace uploads that were deployed later.
	Deployed int64 `json:"deployed"`
	// Restores is set by a rollback, to the time of the version that it goes back to. It equals Deployed once the deployment is
	// over. Only a launch without it fails at a conflict.
	Restores int64 `json:"restores,omitempty"`
}
