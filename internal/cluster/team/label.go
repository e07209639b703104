package team

// The job scheduler sets these labels to tell the masters who owns a task, for the claims in identity tokens. Any
// framework can set them, so the masters check which framework did.
const (
	TeamLabel = "mezzo.team"
	JobLabel  = "mezzo.job"
)

// The labels with which the job scheduler names people. OwnerLabel has who started the task's job, and is only for lists.
// PersonLabel is set if the job is personal. The shipped policies then keep other people out of the task.
const (
	OwnerLabel  = "mezzo.owner"
	PersonLabel = "mezzo.person"
)
