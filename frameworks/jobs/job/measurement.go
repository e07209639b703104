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

// Day is the last 24 hours of a job.
type Day struct {
	// Monitored is false if monitoring isn't installed. The other fields are empty then.
	Monitored bool `json:"monitored"`
	// Problem says why Prometheus hasn't answered.
	Problem string `json:"problem,omitempty"`
	// End is the time of the last point, in Unix time. Step is the seconds between two points.
	End  int64 `json:"end,omitempty"`
	Step int   `json:"step,omitempty"`
	// Series has cpus, mem in bytes, and gpus, each also with the suffix _requested. The series failures and kills_REASON count instances.
	// Times without data have no point.
	Series map[string][]Point `json:"series,omitempty"`
}

// Point describes the step that ends at some Unix time.
type Point struct {
	At    int64   `json:"at"`
	Value float64 `json:"value"`
}
