package team

// The job scheduler sets these labels to tell the masters who owns a task, for the claims in identity tokens. Any
// framework can set them, so the masters check which framework did.
const (
	TeamLabel = "mezzo.team"
	JobLabel  = "mezzo.job"
)
