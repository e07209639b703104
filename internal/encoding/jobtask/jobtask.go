// Package jobtask is the format in which mezzo-jobs tells mezzo which tasks a job has. mezzo reads the tasks' sandboxes, but doesn't
// contain the job scheduler's client, so it runs `mezzo-jobs job tasks`. That command prints each Task as a line of JSON.
//
// It also reads the exit codes of tasks for both programs, and imports nothing of ours.
package jobtask

// Command is the name of the hidden command below `mezzo job`.
const Command = "tasks"

// Task is a task of a job. With --follow, a running task is printed again when it ends.
type Task struct {
	ID        string `json:"id"`
	Framework string `json:"framework"`
	Agent     string `json:"agent"`
	// Executor is set if the task's instance has several tasks.
	Executor string `json:"executor,omitempty"`
	// Label is the prefix of the task's output lines, such as web.0. It's empty if the command line selects one task at a time.
	Label string `json:"label,omitempty"`
	// Width is the length of the longest Label so far.
	Width int  `json:"width,omitempty"`
	Ended bool `json:"ended,omitempty"`
	// New is set if the task was launched after the command began.
	New bool `json:"new,omitempty"`
	// Teammate is who started the job, if that is somebody else. It's set only with --results.
	Teammate string `json:"teammate,omitempty"`
}

// RunCommand is the hidden command below `mezzo job` that takes over from `mezzo run`. Its argument is the job in JSON.
const RunCommand = "run-once"
