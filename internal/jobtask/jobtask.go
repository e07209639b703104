// Package jobtask has the types that the command line's two halves share: package cli, which reaches tasks through the master, and
// the commands for jobs, which know the job scheduler. Neither imports the other. This package imports only the SDK.
package jobtask

import "io"

// AnyIndex is the Query.Index that matches every index.
const AnyIndex = -1

// Query selects tasks. Without All, it selects one task at a time.
type Query struct {
	// Name is a job's name, a group's name with a trailing slash, an instance's ID, or a task's ID.
	Name  string
	Index int
	// Task is the name of a task in an instance that has several.
	Task string
	// Previous selects the instance before the current instance.
	All, Previous, Follow bool
	// Results selects the successful instance of each index of a batch job. The list ends with an error if any index has none.
	Results bool
	// From is the ID of the first instance to report. That instance must belong to the framework FromFramework.
	From, FromFramework string
}

// Task is a task of a job. With Query.Follow, a running task is reported again when it ends.
type Task struct {
	ID        string
	Framework string
	Agent     string
	// Executor is set if the task belongs to an instance with several tasks.
	Executor string
	// Label is the prefix of the task's output lines, such as web.0. It's empty when only one task is shown at a time.
	Label string
	// Width is the length of the longest Label so far.
	Width int
	Ended bool
	// New is set if the task was launched after the command began.
	New bool
	// Teammate is the person who started the job, unless that's the caller. It's set only with Query.Results.
	Teammate string
}

// Command is a command to run inside a task.
type Command struct {
	Arguments []string
	// Terminal gives the command this process's terminal. The streams below are then ignored.
	Terminal bool
	// In is nil for a command without input.
	In       io.Reader
	Out, Err io.Writer
}
