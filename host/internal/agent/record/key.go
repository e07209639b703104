package record

import "fmt"

// Ids contain no slashes. The agent checks that before it accepts a task.
const (
	frameworkPrefix = "framework/"
	executorPrefix  = "executor/"
	taskPrefix      = "task/"
	updatePrefix    = "update/"
	ackPrefix       = "acknowledged/"
	killPrefix      = "kill/"
	// In the first version, only containers that had ended had a record. It described their sandboxes.
	containerPrefix  = "sandbox/"
	checkpointPrefix = "container/"
	launchedPrefix   = "adhoc/"
	epochKey         = "epoch"
	bootKey          = "boot"
)

// FrameworkKey returns the key of a Framework.
func FrameworkKey(framework string) string { return frameworkPrefix + framework }

// ExecutorKey returns the key of an Executor.
func ExecutorKey(framework, executor string) string {
	return executorPrefix + framework + "/" + executor
}

// TaskKey returns the key of a Task.
func TaskKey(framework, task string) string { return taskPrefix + framework + "/" + task }

// UpdateKey returns the key of a task's n-th Update, counted from 0. The keys sort in the order of the numbers.
func UpdateKey(framework, task string, n uint64) string {
	return fmt.Sprintf("%s%s/%s/%016x", updatePrefix, framework, task, n)
}

// AckKey returns the key of a task's Acknowledged.
func AckKey(framework, task string) string { return ackPrefix + framework + "/" + task }

// KillKey returns the key of a task's Kill.
func KillKey(framework, task string) string { return killPrefix + framework + "/" + task }

// ContainerKey returns the key of a Container.
func ContainerKey(container string) string { return containerPrefix + container }

// CheckpointKey returns the key of the containerizer's own record of a container. Only the containerizer reads it.
func CheckpointKey(container string) string { return checkpointPrefix + container }

// LaunchedKey returns the key of a container that a client has launched. Only host/internal/agent/adhoc reads it.
func LaunchedKey(container string) string { return launchedPrefix + container }

// EpochKey returns the key of the Epoch.
func EpochKey() string { return epochKey }

// BootKey returns the key of the Boot.
func BootKey() string { return bootKey }
