package job

// KillReason says why the cluster killed an instance that its job still needed.
type KillReason string

// The values of KillReason.
const (
	OutOfMemory KillReason = "memory"
	OutOfDisk   KillReason = "disk"
	Unhealthy   KillReason = "health_check"
	TimedOut    KillReason = "timeout"
	Preempted   KillReason = "preempted"
	GPUFailed   KillReason = "gpu"
)

// KillReasons returns all reasons.
func KillReasons() []KillReason {
	return []KillReason{OutOfMemory, OutOfDisk, Unhealthy, TimedOut, Preempted, GPUFailed}
}
