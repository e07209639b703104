package job

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/syncproto"
)

// Why the scheduler refuses a request. Errors wrap one of these.
var (
	ErrInvalid     = errors.New("invalid job")
	ErrNotFound    = errors.New("not found")
	ErrConflict    = errors.New("conflict")
	ErrUnavailable = errors.New("scheduler unavailable")
)

// WaitingForOffers is why a job waits although there is room. If it lasts, other frameworks hold the offers, or a quota is used up.
const WaitingForOffers = "there is room, but the master hasn't offered it yet"

// LeaseTime is how long a job with Spec.Leased goes on without hearing from its client.
const LeaseTime = 2 * time.Minute

// DetachedTime replaces LeaseTime after the client has said that it leaves the job running.
const DetachedTime = 7 * 24 * time.Hour

// Job is a job's history and progress.
type Job struct {
	Name string `json:"name"`
	// Versions has the latest versions, the current one last.
	Versions []*Version `json:"versions,omitempty"`
	// Stable is the number of the latest version that was deployed successfully, or 0.
	Stable  int  `json:"stable,omitempty"`
	Stopped bool `json:"stopped,omitempty"`
	// StopTime is when the job was last stopped. It's zero if release 0.2.0 stopped it.
	StopTime time.Time `json:"stop_time,omitzero"`
	// Resumed is when a job with routes was last run again after a stop, or has got back a host.
	Resumed time.Time `json:"resumed,omitzero"`
	// LeaseEnd is when the lease of a job with Spec.Leased runs out. It's zero until the first renewal.
	LeaseEnd time.Time `json:"lease_end,omitzero"`
	// Purge removes a stopped job when its last instance has ended.
	Purge bool `json:"purge,omitempty"`
	// Wanted is how many instances there should be, and Waiting why some of them haven't been launched.
	Wanted  int    `json:"wanted"`
	Waiting string `json:"waiting,omitempty"`
	// Queued is set while a batch job, or a service with a priority, waits for room.
	Queued bool `json:"queued,omitempty"`
	// Pulling is the oldest pull that an update or a gang waits for.
	Pulling Pull `json:"pulling,omitzero"`
	// Scaling is set if the job autoscales.
	Scaling Scaling `json:"scaling,omitzero"`
	// Deployment is that of the current version. Batch jobs have Runs instead, the latest one last.
	Deployment Deployment `json:"deployment,omitzero"`
	Runs       []Run      `json:"runs,omitempty"`
	NextRun    time.Time  `json:"next_run,omitzero"`
	// Failures counts recent failures. Because of them, nothing is launched until NotBefore.
	Failures    int       `json:"failures,omitempty"`
	NotBefore   time.Time `json:"not_before,omitzero"`
	LastFailure *Instance `json:"last_failure,omitempty"`
	// Ended holds the most recently ended instances. Like LastFailure, they keep only their first port.
	Ended []*Instance `json:"ended,omitempty"`
	// Replaced has the Instance.Replaced for the successors of instances that have failed, until they are launched.
	Replaced map[Slot]int `json:"replaced,omitempty"`
	// Outcomes has Succeeded or Failed for each instance of a service that isn't replaced, because of Restart.When.
	Outcomes map[Slot]Phase `json:"outcomes,omitempty"`
	// Renderings has the content of templates, for the revisions that need it. In a Change, nil keeps those that the job has.
	Renderings []*Rendering `json:"renderings,omitzero"`
	// WorkerJobs has the Task.Dispatches of a head until it ends. The dispatches of those jobs are then stopped.
	WorkerJobs []string `json:"worker_jobs,omitempty"`
	// Claims is set once the policies have been asked about the team's right to the job's hosts, or to a front door.
	Claims *Claims `json:"claims,omitempty"`
	// Grantor is whose rights a head has. A head from format 5 of the store has none, until it's run again.
	Grantor *Grantor `json:"grantor,omitempty"`
	// Settled is set once State.Homes has had the job's local volumes. Format 3 of the store has no homes.
	Settled bool `json:"settled,omitempty"`
	// Holds has the volumes that a service keeps from other writers.
	Holds []Hold `json:"holds,omitempty"`
	// Unkept has the paths of its image's VOLUME at which the current version has no volume.
	Unkept []string `json:"unkept,omitempty"`
	// Mixed names an image that the job's versions have no digest for, because its instances run different ones.
	Mixed string `json:"mixed_image,omitempty"`
	// Emptied says when the job has last gone on without the data of an anonymous volume. The next deployment clears it.
	Emptied string `json:"emptied,omitempty"`
	// Undone is the number of a migration's run whose release was rolled back. Other jobs don't wait for that run.
	Undone int `json:"undone,omitempty"`
	// Outdated is set for a migration after a volume of its group was restored or imported. The next deployment repeats the migration.
	Outdated bool `json:"outdated,omitempty"`
}

// Current returns the latest version.
func (j *Job) Current() *Version { return j.Versions[len(j.Versions)-1] }

// Spec returns the spec of the latest version.
func (j *Job) Spec() *Spec { return &j.Current().Spec }

// Version returns the version with a number, or nil.
func (j *Job) Version(number int) *Version {
	for _, v := range j.Versions {
		if v.Number == number {
			return v
		}
	}
	return nil
}

// TaskOf returns what an instance runs. The history keeps a version of every revision that has instances.
func (j *Job) TaskOf(i *Instance) *Task { return &j.VersionOf(i).Spec.Task }

// VersionOf returns the latest version of an instance's revision. It can be nil if the instance has ended.
func (j *Job) VersionOf(i *Instance) *Version {
	for _, v := range slices.Backward(j.Versions) {
		if v.Revision == i.Revision {
			return v
		}
	}
	return nil
}

// LastRun returns the latest run. Without one, it returns an empty run.
func (j *Job) LastRun() *Run {
	if len(j.Runs) == 0 {
		return &Run{}
	}
	return &j.Runs[len(j.Runs)-1]
}

// TimeFormat is how instances get the time of their version, in UTC.
const TimeFormat = "2006-01-02T15:04:05.000Z"

// Version is a Spec as it was submitted. It never changes, except that it can gain its images' digests and volumes.
type Version struct {
	Number int       `json:"number"`
	Time   time.Time `json:"time"`
	Author string    `json:"author,omitempty"`
	Reason string    `json:"reason"`
	// Owner is who has started the job. Unlike Author, it stays when somebody changes a secret or restarts a dependency.
	Owner string `json:"owner,omitempty"`
	// Previous is the stable version that this one has replaced, or 0.
	Previous int `json:"previous,omitempty"`
	// Revision is the same for versions that can keep each other's instances. It's the number of the first of them.
	Revision int  `json:"revision"`
	Spec     Spec `json:"spec"`
	// ImageDefaults makes the image's USER and HEALTHCHECK apply unless the Spec says otherwise. A job that was first stored in format 3 or
	// older never has it, because its files belong to the team's user.
	ImageDefaults bool `json:"image_defaults,omitempty"`
	// ChecksAtAddress sends the agent's HTTP and TCP checks to the address that clients get, unless they ask for loopback. Tasks that an
	// earlier release has stored don't have it, because their servers may listen only on loopback.
	ChecksAtAddress bool `json:"checks_at_address,omitempty"`
	// DockerArguments makes `args` and `entrypoint` mean the same with a pull secret as without one. Tasks that an earlier release has
	// stored don't have it, because they could run another command.
	DockerArguments bool `json:"docker_arguments,omitempty"`
	// Sync is set if uploads update the version's volumes. A version that 0.3.0 has stored lacks it.
	Sync syncproto.Order `json:"sync,omitzero"`
	// Sharing is nil in format 3 and older; see Shares.
	Sharing *Sharing `json:"sharing,omitempty"`
	// Secrets has the values that the Spec refers to, so that a rollback can undo a bad value. Never show them.
	Secrets map[string][]byte `json:"secrets,omitempty"`
}

// Phase is how far a deployment, a run or an instance has come.
type Phase string

// The phases.
const (
	Pending     Phase = "pending" // a deployment or a run waits for other jobs
	Starting    Phase = "starting"
	Running     Phase = "running"
	Paused      Phase = "paused"   // a deployment waits to be promoted
	Draining    Phase = "draining" // an instance finishes its requests
	Killing     Phase = "killing"
	Unreachable Phase = "unreachable"
	Succeeded   Phase = "succeeded"
	Failed      Phase = "failed"
	Stopped     Phase = "stopped"
	Lost        Phase = "lost"
)

// Active reports whether the phase comes before the end.
func (p Phase) Active() bool {
	return p != "" && p != Succeeded && p != Failed && p != Stopped && p != Lost
}

// Deployment is the change from earlier versions to the current one.
type Deployment struct {
	// ID is the same for all jobs of a Submission.
	ID string `json:"id"`
	// Phase changes only as the table in package rollout allows. It's Paused only with Trial.
	Phase   Phase  `json:"phase"`
	Message string `json:"message,omitempty"`
	// Trial is set until canaries, or the new half of a blue-green update, are promoted. The job then has a stable version of another revision.
	Trial       bool `json:"trial,omitempty"`
	AutoPromote bool `json:"auto_promote,omitempty"`
	// Rollback is set if the scheduler has started it, after another one failed.
	Rollback bool `json:"rollback,omitempty"`
	// Before is how many instances served at the start. Healthy is the most new ones so far, which was reached at Progress.
	Before   int       `json:"before,omitempty"`
	Healthy  int       `json:"healthy,omitempty"`
	Progress time.Time `json:"progress"`
	Failures int       `json:"failures,omitempty"`
}

// Run is one execution of a batch job.
type Run struct {
	Number    int       `json:"number"`
	Version   int       `json:"version"`
	Phase     Phase     `json:"phase"`
	Message   string    `json:"message,omitempty"`
	Started   time.Time `json:"started"`
	Ended     time.Time `json:"ended,omitzero"`
	Succeeded int       `json:"succeeded"`
	// Failures counts the failed attempts of a gang.
	Failures int `json:"failures,omitempty"`
	// Attempts has, while the run is active, the number of failures for each index, or Done.
	Attempts []byte `json:"attempts,omitempty"`
	// Array replaces Attempts for an array. Only the latest run has it.
	Array Array `json:"array,omitzero"`
	// Digests has the digests of the images that the job pulls for each run, by name.
	Digests Digests `json:"digests,omitempty"`
}

// Done marks an index of a Run that has succeeded.
const Done = 255

// Instance is a task of a job.
type Instance struct {
	// ID is the task's ID.
	ID       string `json:"id"`
	Job      string `json:"job"`
	Version  int    `json:"version"`
	Revision int    `json:"revision"`
	Run      int    `json:"run,omitempty"`
	Index    int    `json:"index"`
	// Failures counts the earlier failures of this index in an array.
	Failures int `json:"failures,omitempty"`
	// Replaced counts the instances before this one, of the same index and revision, that have failed one after the other. For a service,
	// lost ones count, too.
	Replaced int `json:"replaced,omitempty"`

	Agent string `json:"agent"`
	Host  string `json:"host"`
	// AgentPort is set if the instance has named volumes; see Home.
	AgentPort int `json:"agent_port,omitempty"`
	// Reservation is set if the instance has persistent volumes; see Home.
	Reservation string `json:"reservation,omitempty"`
	// Address is the agent's IP address, or its name if the address isn't known. IP is the container's.
	Address string      `json:"address"`
	IP      string      `json:"ip,omitempty"`
	Ports   []BoundPort `json:"ports,omitempty"`
	// Hostname is the container's generated host name, if it has a network of its own.
	Hostname string `json:"hostname,omitempty"`
	// Containers has the tasks of a pod, or a main task and its companions, like Task.Members. ID is then that of their executor.
	Containers []ContainerState `json:"containers,omitempty"`

	// Phase changes only as the table in package cache allows. Draining and Stopped imply Dismissed.
	Phase Phase `json:"phase"`
	// TaskState is the latest state that the cluster has reported, such as TASK_RUNNING.
	TaskState string    `json:"task_state,omitempty"`
	Message   string    `json:"message,omitempty"`
	Launched  time.Time `json:"launched"`
	Started   time.Time `json:"started,omitzero"`
	// Since is when the Phase began.
	Since time.Time `json:"since"`

	// Unmet has the conditions for getting requests that the instance doesn't meet. Ready is since when it meets all. It's zero unless
	// the instance is Running.
	Unmet Condition `json:"unmet,omitempty"`
	Ready time.Time `json:"ready,omitzero"`
	// WasReady is set once a running instance has stopped being ready.
	WasReady bool `json:"was_ready,omitempty"`
	// Unready is when that last happened.
	Unready time.Time `json:"unready,omitzero"`
	// ReadyEarly is set while only the scheduler's startup probe has seen the ready check pass. Failures that the agent reports are older.
	ReadyEarly bool `json:"hurried,omitempty"`
	// ImageCheck is set once the agent has said that it runs the image's HEALTHCHECK.
	ImageCheck bool `json:"image_check,omitempty"`
	// Watched is the latest result of Task.Watch: an exit code, an HTTP status, or 1 or 0 for whether the port has accepted a connection.
	Watched *int `json:"watched,omitempty"`
	// Trial is set until the instance is promoted. With Standby, it gets no requests until then.
	Trial   bool `json:"trial,omitempty"`
	Standby bool `json:"standby,omitempty"`
	// Templated is set if the instance has files that are templates, or is a head.
	Templated Templated `json:"templated,omitzero"`
	// Unrouted is when the front doors had dropped a draining instance.
	Unrouted time.Time `json:"unrouted,omitzero"`
	// Borrowed is set if the instance runs on room that another role has lent, and can take back.
	Borrowed bool `json:"borrowed,omitempty"`
	// GPU is set if the instance has a part of a GPU.
	GPU GPUPart `json:"gpu,omitzero"`
	// Idle is set while the instance belongs to a dispatch that its head has marked as idle.
	Idle bool `json:"idle,omitempty"`
	// IdleStop is when an idle workspace will be stopped, unless it's used. It's only set when that time is near.
	IdleStop time.Time `json:"idle_stop,omitzero"`
	// Dismissed means that the scheduler has ended the instance, or given up on it. Its end isn't a failure. It's never unset,
	// and such an instance is never Starting or Running again.
	Dismissed bool `json:"dismissed,omitempty"`
	// Killed is set if the instance is being killed for one of the KillReasons. It isn't stored.
	Killed KillReason `json:"-"`
}

// Serving reports whether the instance should get requests.
func (i *Instance) Serving() bool { return i.Phase == Running && i.Unmet == 0 && !i.Standby }

// Condition is a set of conditions for getting requests.
type Condition uint16

// The conditions. That of health check n is Healthy << n.
const (
	Reachable Condition = 1 << iota
	Ready
	Healthy
	// Reported is unmet from the restore of a backup until the agent has reported that the instance runs.
	Reported Condition = 1 << 14
	// Sidecars is met while all of them run and are healthy.
	Sidecars Condition = 1 << 15
)

// SecretChanged is the Reason of a version that has only new values of secrets.
const SecretChanged = "a secret has changed"

// Submission changes several jobs: all of them, or none.
type Submission struct {
	Jobs []Spec `json:"jobs,omitempty"`
	// Restart replaces the instances of Jobs even if nothing has changed, and runs batch jobs now.
	Restart bool `json:"restart,omitempty"`
	// Pull looks up the tags of the images of Jobs again, as if they had force_pull.
	Pull bool `json:"pull,omitempty"`
	// Stop names jobs to stop. With Purge, they are then forgotten.
	Stop  []string `json:"stop,omitempty"`
	Purge bool     `json:"purge,omitempty"`
	// Volumes lets Purge delete the named volumes of a preview. Without it, the preview's jobs that have such volumes only stop.
	Volumes bool `json:"volumes,omitempty"`
	// Force lets new volumes cover files that can't be copied into them. Without it, such a submission is refused.
	Force bool `json:"force,omitempty"`
	// Scale sets the counts of jobs, by name, and changes nothing else. A job that autoscales gets no new version.
	Scale map[string]int `json:"scale,omitempty"`
	// Scaled names those of Jobs that the request only scales. Their new versions are copies of their current ones.
	Scaled []string `json:"-"`
	// Kill names instances to end. They are replaced, unless Jobs lowers their count.
	Kill []string `json:"kill,omitempty"`
	// Wipe names instances whose persistent volumes to delete. They end if they haven't yet, and their replacements get empty ones.
	Wipe []string `json:"-"`
	// Expect has the current version that jobs must have, by name. 0 means that the job must not exist.
	Expect map[string]int `json:"expect,omitempty"`
	// Secrets sets secrets of the team, and updates the jobs that use them. An empty value deletes one.
	Secrets map[string][]byte `json:"secrets,omitempty"`
	// OwnSecrets has secrets of one-off jobs, named JOB:NAME. Only that job gets such a secret, and it's deleted with the job.
	OwnSecrets map[string][]byte `json:"own_secrets,omitempty"`
	// Setters names the Secrets that Author changes only by its rights as a deployer.
	Setters map[string]Deployer `json:"-"`
	// Release is set if the submission is to be a release.
	Release *ReleaseRequest `json:"-"`
	// Notes sets texts that another API keeps with the team's jobs. An empty value deletes one.
	Notes  map[string]string `json:"-"`
	Author string            `json:"-"`
}

// Rollback asks for an earlier version of a job.
type Rollback struct {
	// Version is its number. 0 means the one that was stable before the current one.
	Version int
	// OldSecrets asks for the values that its secrets had then.
	OldSecrets bool
	Author     string
}

// Target returns the version that a job would go back to, or nil.
func (r Rollback) Target(j *Job) *Version {
	return j.Version(cmp.Or(r.Version, j.Current().Previous, j.Current().Number-1))
}

// Receipt is the result of a Submission.
type Receipt struct {
	Deployment string    `json:"deployment"`
	Time       time.Time `json:"time"`
	// Versions has the current version of each job that was submitted, updated or stopped. It leaves out jobs that you may not view.
	Versions map[string]int `json:"versions"`
	// Stopped names those of Versions that are stopped. They include the dispatches that end with a purged job, or with their head.
	Stopped []string `json:"stopped,omitempty"`
	// Note says which values a rollback has chosen for secrets that have changed, why Versions lacks some jobs, that a job
	// seems to need another network, or which volumes a purge deletes or keeps.
	Note string `json:"note,omitempty"`
	// Gaps says, by job, why an old instance stops before its replacement is ready.
	Gaps map[string]string `json:"gaps,omitempty"`
	// Release is set if the request was for a release, and has made one. With Queued, it waits for its turn, and Versions is empty.
	Release ReleaseID `json:"release,omitzero"`
	Queued  bool      `json:"queued,omitempty"`
}

// Event reports that an instance has changed, or else that a deployment has entered a phase.
type Event struct {
	Time time.Time
	Job  string
	// Before is nil for a new instance.
	Instance, Before *Instance
	Deployment       Deployment
}

// Plan says what submitting a job would do.
type Plan struct {
	Job string `json:"job"`
	// Version is the current one, or 0 for a new job.
	Version int      `json:"version"`
	Changes []string `json:"changes,omitempty"`
	Start   int      `json:"start"`
	Replace int      `json:"replace"`
	Keep    int      `json:"keep"`
	Stop    int      `json:"stop"`
	// Networks is empty if the job uses its agents' network.
	Networks []string `json:"networks,omitempty"`
	// Notes has what the job's settings don't show, such as an instance that must end before its replacement starts.
	Notes []string `json:"notes,omitempty"`
	// Problem says what wouldn't fit, and why.
	Problem string `json:"problem,omitempty"`
	// Denied says what the policies would deny: the change itself, the job's tasks, or their identity tokens.
	Denied []string `json:"denied,omitempty"`
}

// MonitoringJob is the name of the job that runs Prometheus in the monitoring team. It's also the name of the job's catalog package.
const MonitoringJob = "monitoring"
