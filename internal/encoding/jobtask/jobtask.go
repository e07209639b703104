// Package jobtask defines how the mezzo-jobs program tells the mezzo program which tasks a job has. mezzo needs that list to read the
// tasks' sandboxes, but has no scheduler client, so it runs `mezzo-jobs job tasks`. That command prints each Task as a line of JSON.
//
// The package also parses tasks' exit codes for both programs. It imports no other package of Mezzo.
package jobtask

// Command is the name of the hidden subcommand of `mezzo job` that prints the tasks.
const Command = "tasks"

// Task is a task of a job. With --follow, a running task is printed again when it ends.
type Task struct {
	ID        string `json:"id"`
	Framework string `json:"framework"`
	Agent     string `json:"agent"`
	// Executor is set if the task belongs to an instance with several tasks.
	Executor string `json:"executor,omitempty"`
	// Label is the prefix of the task's output lines, such as web.0. It's empty when only one task is shown at a time.
	Label string `json:"label,omitempty"`
	// Width is the length of the longest Label so far.
	Width int  `json:"width,omitempty"`
	Ended bool `json:"ended,omitempty"`
	// New is set if the task was launched after the command began.
	New bool `json:"new,omitempty"`
	// Teammate is the person who started the job, unless that's the caller. It's set only with --results.
	Teammate string `json:"teammate,omitempty"`
}

// RunCommand is a hidden subcommand of `mezzo job`. `mezzo run` calls it to run a task as a job, and passes the job as a JSON argument.
const RunCommand = "run-once"
