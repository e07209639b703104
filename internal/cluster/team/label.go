package team

// The job scheduler sets these labels to tell the masters which team and job own a task. The masters put the values
// into identity tokens. Any framework could set the labels, so the masters check which framework did.
const (
	TeamLabel = "mezzo.team"
	JobLabel  = "mezzo.job"
)

// These labels say what a task of the job scheduler runs. ReleaseLabel is set only if a release has the job's version.
const (
	VersionLabel = "mezzo.version"
	ReleaseLabel = "mezzo.release"
)

// The job scheduler puts people's names in these labels. OwnerLabel says who started the task's job, and is only for display.
// PersonLabel is set if the job belongs to one person. The shipped policies deny other people access to a task with that label.
// AuthorLabel says who made the task's version. The shipped policies let a deployer read the output of its own versions.
const (
	AuthorLabel = "mezzo.author"
	OwnerLabel  = "mezzo.owner"
	PersonLabel = "mezzo.person"
)
