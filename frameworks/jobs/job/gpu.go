package job

import (
	"cmp"
	"math"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
)

// GPUPart is an instance's fraction of a GPU that the team's tasks share.
type GPUPart struct {
	// Holder is the ID of the task that holds the whole GPU. That task isn't stored. It runs as long as any instance refers to it.
	Holder string `json:"holder"`
	// Fraction is the instance's share of the GPU, between 0 and 1.
	Fraction float64 `json:"fraction"`
	// Borrowed is set if the GPU is on loan from another role, which can take it back.
	Borrowed bool `json:"borrowed,omitempty"`
}

// GPUAmount returns the number of GPUs requested. The number is less than 1 if the request is for a fraction of a GPU.
func (r Request) GPUAmount() float64 { return float64(r.GPUs) + r.GPUFraction }

func (s *Spec) checkGPUs(p *problems) {
	t := &s.Task
	checkGPULabels(p, t)
	for n := range t.Containers {
		other := &t.Containers[n].Task
		checkGPULabels(p, other)
		p.require(t.GPUFraction == 0 && other.GPUFraction == 0, "a part of a GPU doesn't work with init steps, sidecars or pods; use gpus = 1")
	}
	if t.GPUFraction == 0 {
		return
	}
	thousandths := t.GPUFraction * 1000
	p.require(thousandths >= 1 && thousandths <= 999 && math.Abs(thousandths-math.Round(thousandths)) < 1e-6,
		"a part of a GPU must be between 0.001 and 0.999, with at most three decimals, not %v", t.GPUFraction)
	p.require(t.GPUs == 0, "a task can have whole GPUs or a part of one GPU, not both; remove gpus or gpu_fraction")
	p.require(!s.Gang && len(s.Roles)+len(t.Revocable) == 0 && !t.Resident(),
		"a part of a GPU doesn't work with gang, roles, revocable or persistent volumes; use gpus = 1")
}

// checkGPULabels rejects the reserved GPU labels, because they would let a task use its team's shared GPUs without being counted.
func checkGPULabels(p *problems, t *Task) {
	var reserved string
	for key := range t.Labels {
		if strings.HasPrefix(key, gpupart.LabelPrefix) {
			reserved = max(reserved, key)
		}
	}
	for _, parameter := range t.DockerParameters {
		if _, label, _ := strings.Cut(parameter, "="); strings.HasPrefix(label, gpupart.LabelPrefix) {
			reserved = cmp.Or(reserved, label)
		}
	}
	p.require(reserved == "", "only the scheduler sets the label %.60q; for a part of a GPU, write gpus = 0.25", reserved)
}

// The resources that a GPU's holder task needs besides the GPU. See GPUPart.Holder.
const (
	HolderCPUs = 0.01
	HolderMem  = 32
)

// holderName is the name of every holder. No job can have this name, because it has capital letters.
const holderName = "GPU-holder"

// NewHolderID returns the task ID for a new holder, derived from the ID of the instance that needs the holder.
func NewHolderID(instance string) string {
	return holderName + "." + instance[strings.LastIndexByte(instance, '.')+1:]
}

// IsHolder reports whether a task ID belongs to a holder, which is the task that holds a whole GPU for the instances that share it.
func IsHolder(task string) bool { return strings.HasPrefix(task, holderName+".") }

// HolderOf returns an Instance and a Version that describe the holder of a shared GPU. The given instance is the first
// to use the GPU. The holder joins that instance's networks, because policies may forbid all other networks.
//
// When a holder ends, the agent immediately kills the instances on its GPU. So the holder ignores SIGTERM, which gives
// the instances their full kill_timeout when the agent is drained or the GPU is taken back. After the last instance
// ends, the scheduler kills the holder without a grace period.
func HolderOf(part *Instance, v *Version) (Instance, *Version) {
	t := &v.Spec.Task
	task := Task{
		Args: []string{"sh", "-c", "trap '' TERM; exec sleep 2147483647"}, KillTimeout: "24h",
		CPUs: HolderCPUs, Mem: HolderMem, GPUs: 1,
		Labels:   map[string]string{gpupart.SharedLabel: "true"},
		Networks: t.Networks, ClusterNetwork: t.ClusterNetwork, NetworkLabels: t.NetworkLabels, PrivateNetworks: t.PrivateNetworks,
	}
	holder := Instance{
		ID: part.GPU.Holder, Job: holderName, Agent: part.Agent, Host: part.Host, Address: part.Address, Borrowed: part.GPU.Borrowed,
	}
	return holder, &Version{Time: v.Time, Spec: Spec{Name: holderName, Type: Batch, Preemptible: part.GPU.Borrowed, Task: task}}
}
