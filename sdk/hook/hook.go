// Package hook is the contract of hook plugins, which add a site's own labels, variables and resources, and hear about
// events. A hook implements any of the interfaces below. One that implements none just runs beside the daemon.
//
// Methods must be safe for concurrent use, and calls can be repeated. Hooks run in the order of the configuration, and each
// sees the changes of those before it.
//
// The package imports only the standard library and package resource. Start a plugin with serve.Hook.
package hook

import "context"

// The points at which hooks are called. Each has the name of its method.
const (
	DecorateTask      = "DecorateTask"
	AgentLost         = "AgentLost"
	DecorateAgent     = "DecorateAgent"
	DecorateContainer = "DecorateContainer"
	DecorateStatus    = "DecorateStatus"
	ContainerEnded    = "ContainerEnded"
)

// TaskDecorator is called by the master before it authorizes a task. An error refuses the task.
type TaskDecorator interface {
	DecorateTask(ctx context.Context, r DecorateTaskRequest) (TaskChanges, error)
}

// AgentObserver is called by the master when an agent has become unreachable or was removed. Errors are logged.
type AgentObserver interface {
	AgentLost(ctx context.Context, r AgentLostRequest) error
}

// LeaderObserver is called every second while the plugin's master is the leader. The calls just stop when it no longer is, and the
// last one can arrive late. Errors are logged.
type LeaderObserver interface {
	Leading(ctx context.Context, r LeadingRequest) error
}

// AgentDecorator is called when an agent starts. An error stops the agent.
type AgentDecorator interface {
	DecorateAgent(ctx context.Context, r DecorateAgentRequest) (AgentChanges, error)
}

// ContainerDecorator is called by the agent after it has fetched a container's URIs. An error fails the launch.
type ContainerDecorator interface {
	DecorateContainer(ctx context.Context, r DecorateContainerRequest) (ContainerChanges, error)
}

// StatusDecorator is called each time the agent sends a status update. After an error, the update is sent unchanged.
type StatusDecorator interface {
	DecorateStatus(ctx context.Context, r DecorateStatusRequest) (StatusChanges, error)
}

// ContainerObserver is called by the agent when a container has ended or failed to start. Errors are logged.
type ContainerObserver interface {
	ContainerEnded(ctx context.Context, r ContainerEndedRequest) error
}
