// Package api has the documents of the job scheduler's HTTP API, and a client for it. The command line links it, so it must not import
// the scheduler. Package apiserver serves the API.
package api

import (
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// TeamHeader names the team that a request is for.
const TeamHeader = "Mezzo-Team"

// Paths that both the client and the server need.
const (
	EndpointsPath = "/v1/endpoints/"
	UploadsPath   = "/v1/uploads/"
	ImagesPath    = "/v1/images"
	VolumesPath   = "/v1/volumes"
	ExportPath    = "/v1/volumes/export"
	ImportPath    = "/v1/volumes/import"
)

// Status is how a job is doing. It has no Versions.
type Status struct {
	job.Job

	Type job.Type `json:"type"`
	// Owner is who has started the job. It's left out in a cluster without authentication.
	Owner string `json:"owner,omitempty"`
	// Mine is set if you are the job's owner.
	Mine bool `json:"mine,omitempty"`
	// Person is set for a personal job, which only this person and the team's owners may change or enter.
	Person string `json:"person,omitempty"`
	// Number and Reason are those of the current version.
	Number int    `json:"version"`
	Reason string `json:"reason"`
	// Released is the version that one-off commands use: the current one, or the last good release's while a later one hasn't succeeded.
	Released int `json:"released"`
	// Count is that of the current version.
	Count int `json:"count,omitempty"`
	// Framework is the ID of the team's framework. With an instance's agent and ID, it says where the sandbox is.
	Framework string `json:"framework_id,omitempty"`
	// MainTask is the name of the current version's main task, if it has others.
	MainTask string `json:"main_task,omitempty"`
	// Images has the digests of the current version's images, by name, and those of the latest run. Lists leave it out.
	Images job.Digests `json:"images,omitempty"`
	// ScheduleOff is set for a cron job in a preview, unless its schedule is on there.
	ScheduleOff bool `json:"schedule_off,omitempty"`
	// Anchored is set for a service whose volumes tie its instances to their machines.
	Anchored bool `json:"anchored,omitempty"`
	// Clustered is set for a service with several instances that each have their own data or name.
	Clustered bool `json:"clustered,omitempty"`
	// FrontDoor is set if the current version is a front door.
	FrontDoor bool `json:"front_door,omitempty"`
	// OldRoutes has the hosts whose front door lacks the latest routes, each with a number that grows when that door gets newer ones.
	OldRoutes map[string]int `json:"old_routes,omitempty"`
	// Autoscale is that of the current version.
	Autoscale *job.Autoscale `json:"autoscale,omitempty"`
	// Parameters and DispatchOf are those of the current version. Lists leave out the values of a dispatch.
	Parameters []job.Parameter `json:"parameters,omitempty"`
	DispatchOf string          `json:"dispatch_of,omitempty"`
	// OneOff is set for the job of a one-off command.
	OneOff bool `json:"one_off,omitempty"`
	// Position is the job's place in the team's queue, from 1, or 0 if it isn't queued.
	Position int `json:"position,omitempty"`
	// Demand is set while it's queued.
	Demand *Demand `json:"demand,omitempty"`
	// Templates says what is wrong with the files that are templates, and whether instances wait for a change.
	Templates []string `json:"templates,omitempty"`
	// Volumes says which backups have failed or are overdue, which paths aren't kept, and which volumes were lost.
	Volumes []string `json:"volumes,omitempty"`
	// Routes says how the job's routes are doing. Lists leave it out.
	Routes []job.RouteStatus `json:"routes,omitempty"`
	// Certificates has one for each host of the job's routes, unless those have tls = "none". Lists leave it out.
	Certificates []job.CertificateStatus `json:"certificates,omitempty"`
	// NotReady is the last result of a failing check of the current version. It leaves out instances that have only just started.
	NotReady string `json:"not_ready,omitempty"`
	// PullProgress says how far an agent has come with pulling one of the job's images. It's only set if the query has "pull".
	PullProgress string `json:"pull_progress,omitempty"`
	// Serving counts the instances that get requests, Updated the ready ones of the current version, and Old those of others.
	Serving int `json:"serving"`
	Updated int `json:"updated"`
	Old     int `json:"old"`
	// OldServing counts the old instances that still get requests.
	OldServing int             `json:"old_serving,omitempty"`
	Instances  []*job.Instance `json:"instances,omitempty"`
}

// Demand is what a queued job asks for. The resources are per instance.
type Demand struct {
	Priority    int       `json:"priority,omitempty"`
	Gang        bool      `json:"gang,omitempty"`
	Preemptible bool      `json:"preemptible,omitempty"`
	CPUs        float64   `json:"cpus"`
	Mem         float64   `json:"mem"`
	Disk        float64   `json:"disk,omitempty"`
	GPUs        int       `json:"gpus,omitempty"`
	GPUFraction float64   `json:"gpu_fraction,omitempty"`
	Since       time.Time `json:"since"`
}

// Revision is a version without its secrets, and how it differs from the one before.
type Revision struct {
	job.Version

	Changes []string `json:"changes,omitempty"`
}

// History is a group's releases.
type History struct {
	// Current is the number of the good release that all of the group's running jobs are on. It's 0 if there is none, as during a release.
	Current int `json:"current"`
	// Previous is the number of the release that a rollback goes to by default, or 0.
	Previous int `json:"previous"`
	// Releases has the oldest one first.
	Releases job.Releases `json:"releases"`
}

// QueuedJob is a job that has instances waiting to start.
type QueuedJob struct {
	Team string `json:"team"`
	Name string `json:"name"`
	// Owner is the user who started the job. It's left out in a cluster without authentication.
	Owner string `json:"owner,omitempty"`
	// Mine is set if you are the job's owner.
	Mine bool `json:"mine,omitempty"`
	// Position is the job's place in its team's queue, starting at 1. It's 0 for an unqueued job, such as a service without a priority.
	Position int `json:"position,omitempty"`
	// Missing is the number of waiting instances. Demand is what each instance asks for.
	Missing int    `json:"missing"`
	Demand  Demand `json:"demand"`
	// Waiting says why the instances are waiting.
	Waiting string `json:"waiting,omitempty"`
	// Start estimates when, at worst, resources will be free for the next instance. It's left out if the jobs' timeouts allow no estimate.
	Start time.Time `json:"estimated_start,omitzero"`
}

// Service is what a balancer reads of a Service.
type Service struct {
	Tag       string
	Endpoints []struct {
		Instance, Address string
		Ports             []job.BoundPort
	}
}

// UploadStall is how long an upload may go without progress. Its total time is unlimited.
const UploadStall = time.Minute
