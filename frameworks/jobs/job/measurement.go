package job

import "time"

// Measurement is what a job's instances use now.
type Measurement struct {
	// Running counts the running instances, including those that weren't measured.
	Running int `json:"running"`
	// Instances has up to 50 of them.
	Instances []InstanceUsage `json:"instances"`
	// Problem says why an instance is missing, if its agent has refused or hasn't answered.
	Problem string `json:"problem,omitempty"`
}

// InstanceUsage is one measurement of an instance.
type InstanceUsage struct {
	ID   string    `json:"id"`
	Time time.Time `json:"time"`
	// CPUs and Mem are what the instance has asked for. Memory is in MB.
	CPUs float64 `json:"cpus"`
	Mem  float64 `json:"mem"`
	// CPUSeconds is the CPU time since the instance started. It's missing if the agent doesn't measure it.
	CPUSeconds *float64 `json:"cpu_seconds,omitempty"`
	// MemUsed leaves out cached files. It's missing if the agent doesn't measure it.
	MemUsed *float64 `json:"mem_used,omitempty"`
}
