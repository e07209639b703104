// Package gpupart defines how a framework asks isolator-gpu to share one GPU among its tasks. Mesos's gpus resource counts only
// whole GPUs, so one task (the holder) is allocated the GPU. The tasks that use the GPU (the parts) name the holder in a label.
//
// The package imports nothing.
package gpupart

const (
	// Attribute is "true" on agents that can share their GPUs. Agents without it ignore the labels below, or refuse the holder.
	Attribute = "gpu_parts"

	// LabelPrefix is the prefix of the labels below.
	LabelPrefix = "mezzo.gpu_"
	// SharedLabel marks a holder when its value is "true". A holder has exactly one GPU, and lets other tasks use it.
	SharedLabel = LabelPrefix + "shared"
	// HolderLabel marks a part. Its value is the task ID of a holder with the same agent, framework and role.
	HolderLabel = LabelPrefix + "holder"
	// FractionLabel is a part's share of the GPU, as a number between 0 and 1, such as 0.25.
	FractionLabel = LabelPrefix + "fraction"

	// FractionVariable tells a part how much of the GPU's memory it should use. Its value comes from FractionLabel.
	FractionVariable = "MEZZO_GPU_FRACTION"

	// HolderGone appears in the status message of a part that failed because its holder ended or never started.
	HolderGone = "the task that holds the shared GPU isn't running"
	// GPUFailed begins a task's status message if its GPU is lost or needs a reset. It applies to both whole GPUs and parts.
	GPUFailed = "the task's GPU has failed: "
)
