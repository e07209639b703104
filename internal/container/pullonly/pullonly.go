// Package pullonly defines how a framework has an agent pull an image without running it. It imports nothing.
package pullonly

const (
	// Label, with the value "true", makes a task finish as soon as the agent has its image.
	Label = "mezzo.pull_only"
	// Failed precedes the cause in the last status of such a task, if the agent couldn't get the image.
	Failed = "pull only: "
)
