package team

// The labels with which the job scheduler tells the masters whose task it launches, for the claims of identity tokens.
// Any framework can set them, so the masters check which framework did.
const (
	TeamLabel = "mezzo.team"
	JobLabel  = "mezzo.job"
)
