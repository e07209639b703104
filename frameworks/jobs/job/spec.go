// Package job has what users ask the scheduler to run (Spec), and what has become of it (State). It does no I/O, and imports
// nothing else of the scheduler. docs/jobs.md explains each setting.
package job

import (
	"slices"
	"strings"
	"time"
)

// Type says how many instances a job has, and for how long.
type Type string

// The types of jobs.
const (
	Service Type = "service" // Count instances, replaced when they end
	System  Type = "system"  // like a service, with one instance on every matching agent
	Batch   Type = "batch"   // Count instances that run to their end, once or on a schedule
)

// Duration is a text like "1m30s". The empty one means the default.
type Duration string

// Value returns the duration, or 0 if it's invalid.
func (d Duration) Value() time.Duration {
	v, _ := time.ParseDuration(string(d))
	return v
}

// Spec describes a job. After Normalize, only Cron and the pointers in Task can be nil.
type Spec struct {
	// Name is a path, such as "web" or "shop/db".
	Name  string `json:"name" hcl:"name,label"`
	Type  Type   `json:"type,omitempty" hcl:"type,optional"`
	Count *int   `json:"count,omitempty" hcl:"count,optional"`
	// After names jobs that must be deployed, or have succeeded, before this one starts or is updated.
	After     []string `json:"after,omitempty" hcl:"after,optional"`
	Rebalance bool     `json:"rebalance,omitempty" hcl:"rebalance,optional"`
	// Meta is for people and tools. Changing it restarts nothing.
	Meta map[string]string `json:"meta,omitempty" hcl:"meta,optional"`

	Task        Task         `json:"task" hcl:"task,block"`
	Constraints []Constraint `json:"constraint,omitempty" hcl:"constraint,block"`
	Affinities  []Constraint `json:"affinity,omitempty" hcl:"affinity,block"`
	// Spread names attributes over whose values the instances are divided, as evenly as there is room.
	Spread  []string `json:"spread,omitempty" hcl:"spread,optional"`
	Update  *Update  `json:"update,omitempty" hcl:"update,block"`
	Restart *Restart `json:"restart,omitempty" hcl:"restart,block"`
	Cron    *Cron    `json:"cron,omitempty" hcl:"cron,block"`
}

// AppKey is where Meta has the definition of a job that was submitted through Marathon's API.
const AppKey = "marathon"

// Task is what each instance runs. Changing it replaces the instances.
type Task struct {
	// Command is a line of shell. Args is a program with its arguments; with an Image, it replaces the image's CMD.
	Command string            `json:"command,omitempty" hcl:"command,optional"`
	Args    []string          `json:"args,omitempty" hcl:"args,optional"`
	User    string            `json:"user,omitempty" hcl:"user,optional"`
	Env     map[string]string `json:"env,omitempty" hcl:"env,optional"`
	Labels  map[string]string `json:"labels,omitempty" hcl:"labels,optional"`
	// EnvAliases has more names for variables that the scheduler sets, for programs that were written for another one.
	EnvAliases map[string]string `json:"env_aliases,omitempty"`

	CPUs float64 `json:"cpus,omitempty" hcl:"cpus,optional"`
	Mem  float64 `json:"mem,omitempty" hcl:"mem,optional"`
	Disk float64 `json:"disk,omitempty" hcl:"disk,optional"`
	GPUs int     `json:"gpus,omitempty" hcl:"gpus,optional"`

	Image      string `json:"image,omitempty" hcl:"image,optional"`
	ForcePull  bool   `json:"force_pull,omitempty" hcl:"force_pull,optional"`
	Privileged bool   `json:"privileged,omitempty" hcl:"privileged,optional"`
	// ImageUser and ImageHealthCheck say whether the image's USER and HEALTHCHECK apply. For the defaults, see Version.ImageDefaults.
	ImageUser        *bool `json:"image_user,omitempty" hcl:"image_user,optional"`
	ImageHealthCheck *bool `json:"image_health_check,omitempty" hcl:"image_health_check,optional"`
	// Seccomp is the name of one of the agent's seccomp profiles, or "unconfined".
	Seccomp string `json:"seccomp,omitempty" hcl:"seccomp,optional"`
	// DockerParameters are options of `docker run`, each as KEY=VALUE.
	DockerParameters []string `json:"docker_parameters,omitempty" hcl:"docker_parameters,optional"`
	Networks         []string `json:"networks,omitempty" hcl:"networks,optional"`

	Ports   []Port   `json:"port,omitempty" hcl:"port,block"`
	Fetch   []Fetch  `json:"fetch,omitempty" hcl:"fetch,block"`
	Volumes []Volume `json:"volume,omitempty" hcl:"volume,block"`
	Secrets []Secret `json:"secret,omitempty" hcl:"secret,block"`
	// Files has the contents of files by their path in the container.
	Files map[string]string `json:"files,omitempty" hcl:"files,optional"`
	// FileBlocks has more files, which can have a mode.
	FileBlocks []File `json:"file,omitempty" hcl:"file,block"`

	// Health checks replace an instance that fails them. The agent makes the first one. The scheduler makes the others, so
	// they can't be commands.
	Health []Check `json:"health,omitempty" hcl:"health,block"`
	// Ready keeps requests away from an instance while it fails.
	Ready       *Check   `json:"ready,omitempty" hcl:"ready,block"`
	KillTimeout Duration `json:"kill_timeout,omitempty" hcl:"kill_timeout,optional"`
}

// Port is a port of the agent that an instance gets.
type Port struct {
	Name string `json:"name" hcl:"name,label"`
	// Static is its number. 0 means any.
	Static int `json:"static,omitempty" hcl:"static,optional"`
	// To is where a task with Networks listens. 0 means the same number as on the agent.
	To int `json:"to,omitempty" hcl:"to,optional"`
	// Protocol is "tcp", "udp" or "tcp,udp".
	Protocol string `json:"protocol,omitempty" hcl:"protocol,optional"`
}

// Fetch is a file to download into the sandbox.
type Fetch struct {
	URI        string `json:"uri" hcl:"uri,label"`
	File       string `json:"file,omitempty" hcl:"file,optional"`
	Extract    bool   `json:"extract,omitempty" hcl:"extract,optional"`
	Executable bool   `json:"executable,omitempty" hcl:"executable,optional"`
	Cache      bool   `json:"cache,omitempty" hcl:"cache,optional"`
}

// Volume mounts HostPath, or the volume Name of a Driver, at Path.
type Volume struct {
	Path     string            `json:"path" hcl:"path,label"`
	HostPath string            `json:"host_path,omitempty" hcl:"host_path,optional"`
	Name     string            `json:"name,omitempty" hcl:"name,optional"`
	Driver   string            `json:"driver,omitempty" hcl:"driver,optional"`
	Options  map[string]string `json:"options,omitempty" hcl:"options,optional"`
	ReadOnly bool              `json:"read_only,omitempty" hcl:"read_only,optional"`
	// Size is the driver's option of that name.
	Size string `json:"size,omitempty" hcl:"size,optional"`
	// Shared lets several instances write to the volume at once, if all of them say so.
	Shared bool `json:"shared,omitempty" hcl:"shared,optional"`
}

// File is a read-only file in the container.
type File struct {
	Path    string `json:"path" hcl:"path,label"`
	Content string `json:"content" hcl:"content"`
	Mode    Mode   `json:"mode,omitempty" hcl:"mode,optional"`
}

// Secret puts one of the team's secrets into a variable or a file, or uses it to pull the image.
type Secret struct {
	Name string `json:"name" hcl:"name,label"`
	Env  string `json:"env,omitempty" hcl:"env,optional"`
	File string `json:"file,omitempty" hcl:"file,optional"`
	Pull bool   `json:"pull,omitempty" hcl:"pull,optional"`
	// Mode is that of File. By default, only the task's user can read it.
	Mode Mode `json:"mode,omitempty" hcl:"mode,optional"`
	// Plugin means that the agent's secret plugin has the value, not the scheduler.
	Plugin bool `json:"plugin,omitempty" hcl:"plugin,optional"`
}

// Check runs Command, or requests Path from Port, or only connects to Port.
type Check struct {
	Command string `json:"command,omitempty" hcl:"command,optional"`
	// Port is the name of one of the task's ports; the default is the first.
	Port     string   `json:"port,omitempty" hcl:"port,optional"`
	Path     string   `json:"path,omitempty" hcl:"path,optional"`
	Interval Duration `json:"interval,omitempty" hcl:"interval,optional"`
	Timeout  Duration `json:"timeout,omitempty" hcl:"timeout,optional"`
	// HTTPS, Grace and Failures are only for health checks.
	HTTPS    bool     `json:"https,omitempty" hcl:"https,optional"`
	Grace    Duration `json:"grace,omitempty" hcl:"grace,optional"`
	Failures int      `json:"failures,omitempty" hcl:"failures,optional"`
	// Statuses are those that pass a ready check. The default is 200 to 399.
	Statuses []int `json:"statuses,omitempty" hcl:"statuses,optional"`
}

// Constraint is a rule about an attribute of agents, or their "hostname", "region" or "zone". It has one condition.
type Constraint struct {
	Attribute string `json:"attribute" hcl:"attribute,label"`
	Is        string `json:"is,omitempty" hcl:"is,optional"`
	// Like and Unlike are regular expressions for the whole value.
	Like   string `json:"like,omitempty" hcl:"like,optional"`
	Unlike string `json:"unlike,omitempty" hcl:"unlike,optional"`
	// MaxPer is the most instances for each value.
	MaxPer int `json:"max_per,omitempty" hcl:"max_per,optional"`
	// GroupBy divides the instances evenly over all values, of which there are at least this many.
	GroupBy int `json:"group_by,omitempty" hcl:"group_by,optional"`
	// Same keeps all instances at one value, whichever it is.
	Same bool `json:"same,omitempty" hcl:"same,optional"`
	// Weight is only for affinities. Agents with a negative sum are used last.
	Weight int `json:"weight,omitempty" hcl:"weight,optional"`
}

// The strategies of updates.
const (
	Rolling   = "rolling"
	Canary    = "canary"
	BlueGreen = "blue-green"
)

// Update says how instances are replaced.
type Update struct {
	Strategy string `json:"strategy,omitempty" hcl:"strategy,optional"`
	// MaxSurge is how many instances there can be above Count, and MaxUnavailable how many fewer than Count may serve.
	MaxSurge       *int `json:"max_surge,omitempty" hcl:"max_surge,optional"`
	MaxUnavailable int  `json:"max_unavailable,omitempty" hcl:"max_unavailable,optional"`
	Canaries       int  `json:"canaries,omitempty" hcl:"canaries,optional"`
	AutoPromote    bool `json:"auto_promote,omitempty" hcl:"auto_promote,optional"`
	// HealthyFor is how long a new instance must be ready before it counts.
	HealthyFor Duration `json:"healthy_for,omitempty" hcl:"healthy_for,optional"`
	// Drain is the time between taking an instance out of discovery and killing it.
	Drain Duration `json:"drain,omitempty" hcl:"drain,optional"`
	// An update fails after Deadline without progress, or when MaxFailures new instances have failed. 0 turns either off.
	Deadline     Duration `json:"deadline,omitempty" hcl:"deadline,optional"`
	MaxFailures  *int     `json:"max_failures,omitempty" hcl:"max_failures,optional"`
	AutoRollback *bool    `json:"auto_rollback,omitempty" hcl:"auto_rollback,optional"`
}

// Restart says what happens when instances fail.
type Restart struct {
	// The first failure is repaired at once, and the second after Delay, which then grows by Factor up to MaxDelay.
	Delay    Duration `json:"delay,omitempty" hcl:"delay,optional"`
	Factor   float64  `json:"factor,omitempty" hcl:"factor,optional"`
	MaxDelay Duration `json:"max_delay,omitempty" hcl:"max_delay,optional"`
	// Unreachable is how long to wait for an unreachable instance before replacing it.
	Unreachable Duration `json:"unreachable,omitempty" hcl:"unreachable,optional"`
	// Retries is how often each instance of a batch job can fail, and Timeout how long an attempt can take.
	Retries int      `json:"retries,omitempty" hcl:"retries,optional"`
	Timeout Duration `json:"timeout,omitempty" hcl:"timeout,optional"`
}

// Cron repeats a batch job.
type Cron struct {
	Schedule string `json:"schedule" hcl:"schedule"`
	TimeZone string `json:"time_zone,omitempty" hcl:"time_zone,optional"`
	// Overlap is what happens if the previous run hasn't ended: "skip", "wait" or "replace".
	Overlap string `json:"overlap,omitempty" hcl:"overlap,optional"`
}

// PortIndex returns the position of a port in Ports, or -1. The empty name means the first port.
func (t *Task) PortIndex(name string) int {
	return slices.IndexFunc(t.Ports, func(p Port) bool { return p.Name == name || name == "" })
}

// DNSName returns a job's name in DNS: db.shop for shop/db.
func DNSName(name string) string {
	parts := strings.Split(name, "/")
	slices.Reverse(parts)
	return strings.Join(parts, ".")
}
