// Package homeproto defines how a workspace asks its agent to make a volume its home. It imports nothing, because mezzo-init links it.
package homeproto

const (
	// Variable has the path of one of the task's volumes. The runtime makes that volume the home of the task's account.
	Variable = "MEZZO_HOME_VOLUME"
	// EntrypointVariable has the image's WORKDIR and ENTRYPOINT, quoted for a shell. The agent sets it for a task with Variable.
	EntrypointVariable = "MEZZO_ENTRYPOINT"
)
