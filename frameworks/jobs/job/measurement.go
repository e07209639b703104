package job

import "time"

// Measurement is the current resource usage of a job's instances.
type Measurement struct {
	// Running counts the running instances, including those that weren't measured.
	Running int `json:"running"`
	// Instances lists the usage of up to 50 running instances.
	Instances []InstanceUsage `json:"instances"`
	// Problem is set if an instance is missing from the list because its agent refused the request or didn't answer.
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

// Day holds a job's metrics for the last 24 hours.
type Day struct {
	// Monitored is false if monitoring isn't installed. The other fields are empty then.
	Monitored bool `json:"monitored"`
	// Problem says why Prometheus hasn't answered.
	Problem string `json:"problem,omitempty"`
	// End is the Unix time of the last point. Step is the interval between points, in seconds.
	End  int64 `json:"end,omitempty"`
	Step int   `json:"step,omitempty"`
	// Series has the keys cpus, mem (in bytes) and gpus, as well as cpus_requested, mem_requested and gpus_requested. It also
	// has failures and kills_REASON, which are numbers of instances. For each port of the job's routes, it has requests_PORT,
	// errors_PORT (those with a status from 500 up) and latency_PORT (the mean, in seconds). A series omits the times without data.
	Series map[string][]Point `json:"series,omitempty"`
}

// Point is a series' value for the step that ends at the Unix time At.
type Point struct {
	At    int64   `json:"at"`
	Value float64 `json:"value"`
}
