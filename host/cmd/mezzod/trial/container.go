// Package trial tests whether a machine works: it runs a small container there as a team's job, and compares the machine's plugins with
// how they were before a change. It needs only an administrator's login, so it works from any computer. Only commands import it.
package trial

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/semver"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
	"github.com/mezzo-cluster/mezzo/host/internal/probe"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/container/clusterimage"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

const (
	// RunTime limits how long a container may take. It's above the default launch_timeout, after which an agent names the plugin that hangs.
	RunTime = 75 * time.Second
	// patience limits the search for the agent and a scheduler, and cleanupTime the removal of a job.
	patience, cleanupTime = 10 * time.Second, 20 * time.Second
	// firstRelease is the first version whose agents make the probe's image. It includes the builds before that release.
	firstRelease = "v0.4.0-0"
)

var errNoLogin = errors.New("that needs an administrator's login")

// Outcome says how a trial has ended.
type Outcome string

// The outcomes of a trial. NotTried says nothing about the machine: it may have no room, or no job scheduler may answer.
const (
	Passed   Outcome = "passed"
	Failed   Outcome = "failed"
	NotTried Outcome = "not tried"
)

// Result is the result of running a Container.
type Result struct {
	Outcome Outcome
	// Reason says why the trial hasn't passed.
	Reason string
	// Task is the last known state of the task. It's zero if none was launched.
	Task Instance
	// Probe has the container's own findings. It's nil unless the container has run to its end.
	Probe *probe.Result
	// refused is set if a policy has refused the job or its task.
	refused bool
	// Crowded is set if the job wasn't tried because it had to wait for resources.
	Crowded bool
}

func notTried(why error) Result {
	if errors.Is(why, context.DeadlineExceeded) {
		why = errors.New("it has taken too long; the machine may be very busy")
	}
	refused := leader.IsStatus(why, http.StatusForbidden)
	return Result{Outcome: NotTried, Reason: why.Error(), refused: refused, Crowded: errors.Is(why, errWaits)}
}

// Container is the job that tests one agent.
type Container struct {
	// Image is set if the job runs the probe's image. Otherwise, it's a plain task, and Plan is ignored.
	Image bool
	Plan  probe.Plan
	// HasPeers is set if another machine can run containers on the network "cluster".
	HasPeers bool

	login *client.Client
	api   jobsAPI
	agent *master.Response_GetAgents_Agent
	name  string
}

// Prepare plans a job with all that an agent supports, which is given by its ID or host name. The error says why nothing can be tried.
// The job's name depends only on purpose and the host name, so that a new trial removes what a killed one has left.
func Prepare(ctx context.Context, login *client.Client, purpose, agent string) (*Container, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if _, err := (replica.Client{Masters: login.Client}).Get(ctx, replica.ClusterFile); leader.IsStatus(err, http.StatusForbidden) {
		return nil, errNoLogin
	}
	c := &Container{login: login}
	if err := c.findAgent(ctx, agent); err != nil {
		return nil, err
	}
	sum := sha256.Sum256([]byte(c.hostname()))
	c.name = fmt.Sprintf("mezzo-%s-%x", purpose, sum[:4])
	var plugins []report.Status
	err := fleet.ListPlugins(ctx, login, &client.Agent{ID: c.agent.GetAgentInfo().GetId().GetValue()}, "", &plugins)
	if err != nil {
		return nil, fmt.Errorf("list the agent's plugins: %w", err)
	}
	if linux, _ := Among(plugins, kind.Isolator, "linux"); linux.Version != "" && semver.Compare(linux.Version, firstRelease) < 0 {
		return nil, fmt.Errorf("the agent runs %s, and only release 0.4.0 or later has the container's image", linux.Version)
	}
	if c.api, err = findScheduler(ctx, login.Client); err != nil {
		return nil, err
	}
	c.plan(ctx, plugins)
	return c, nil
}

func (c *Container) findAgent(ctx context.Context, name string) error {
	agents, err := c.login.Agents(ctx)
	if err != nil {
		return fmt.Errorf("%w (%w)", errNoLogin, err)
	}
	for _, a := range agents {
		if info := a.GetAgentInfo(); a.GetActive() && (info.GetId().GetValue() == name || info.GetHostname() == name) {
			c.agent = a
		}
	}
	if c.agent == nil {
		return fmt.Errorf("the cluster of your login has no active agent named %s", name)
	}
	for _, a := range agents {
		if a == c.agent || !a.GetActive() {
			continue
		}
		if a.GetAgentInfo().GetHostname() == c.hostname() {
			return fmt.Errorf("several agents have the host name %s", c.hostname())
		}
		c.HasPeers = c.HasPeers || attribute(a, clusternet.Attribute) != nil
	}
	return nil
}

// plan chooses the probe's steps. A caller that wants a peer adds it.
func (c *Container) plan(ctx context.Context, plugins []report.Status) {
	has := func(kind, name string) bool {
		return slices.ContainsFunc(plugins, func(p report.Status) bool { return p.Kind == kind && p.Name == name })
	}
	c.Image = has(kind.Isolator, "linux")
	if has(kind.Volume, "local") {
		c.Plan.Volume = "/data"
	}
	if !c.OnNetwork() {
		return
	}
	c.Plan.NameVariable = "MEZZO_JOB"
	host, port, _ := net.SplitHostPort(c.api.address)
	addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip4", host)
	if i := slices.IndexFunc(addresses, func(a netip.Addr) bool { return !a.IsLoopback() }); i >= 0 { // containers can't reach loopback
		c.Plan.Scheduler = net.JoinHostPort(addresses[i].Unmap().String(), port)
	}
}

// Team returns the team that runs the job.
func (c *Container) Team() string { return c.api.team }

// Scheduler returns the address of the job scheduler.
func (c *Container) Scheduler() string { return c.api.address }

// OnNetwork reports whether the agent has the network "cluster".
func (c *Container) OnNetwork() bool { return attribute(c.agent, clusternet.Attribute) != nil }

func (c *Container) hostname() string { return c.agent.GetAgentInfo().GetHostname() }

func (c *Container) peerName() string { return c.name + "-peer" }

func attribute(a *master.Response_GetAgents_Agent, name string) *mesos.Attribute {
	for _, attribute := range a.GetAgentInfo().GetAttributes() {
		if attribute.GetName() == name {
			return attribute
		}
	}
	return nil
}

// Run runs the job once, in place of any earlier one. Call Remove afterward.
func (c *Container) Run(ctx context.Context) Result {
	if err := c.api.remove(ctx, c.name); err != nil {
		return notTried(fmt.Errorf("remove what an earlier check has left: %w", err))
	}
	status, task, err := c.api.run(ctx, c.job(), RunTime, func(Instance) bool { return false })
	r := Result{Outcome: Failed, Reason: cmp.Or(task.Message, "the task has ended with "+task.State), Task: task}
	switch {
	case errors.Is(err, errHangs):
		r.Reason = strings.TrimSpace(fmt.Sprintf("the task is still in %s after %v. %s", task.State, RunTime, task.Message))
	case err != nil:
		return notTried(err)
	case task.State == mesos.TaskState_TASK_ERROR.String():
		r.Outcome, r.refused = NotTried, true
	case task.State == mesos.TaskState_TASK_KILLED.String(), strings.Contains(task.Message, clusterimage.ProbeNotStatic):
		r.Outcome = NotTried
	case task.State == mesos.TaskState_TASK_FINISHED.String():
		return c.readResult(ctx, status.FrameworkID, task)
	}
	return r
}

// Remove removes the jobs and the volume, even if ctx is canceled. The agent removes the image by itself.
func (c *Container) Remove(ctx context.Context) error {
	return c.api.remove(context.WithoutCancel(ctx), c.name, c.peerName())
}

// oneOff returns a job that the scheduler ends and purges by itself if the command is killed, with the volume that has the job's name.
// Its first lease outlasts RunTime, so nothing renews it.
func oneOff(name string, task object, constraints ...object) object {
	return object{"name": name, "type": "batch", "one_off": true, "leased": true, "task": task, "constraint": constraints}
}

func (c *Container) job() object {
	task := object{"command": "exit 0", "cpus": 0.01, "mem": 64}
	if c.Image {
		delete(task, "command")
		task["image"], task["env"] = clusterimage.Probe, object{probe.PlanVariable: string(encode(c.Plan))}
	}
	if c.Image && c.Plan.Volume != "" {
		task["volume"] = []object{{"path": c.Plan.Volume, "name": c.name, "team_prefix": true, "size": "16MiB"}}
	}
	if c.OnNetwork() {
		task["networks"] = []string{clusternet.Name}
	} else if c.HasPeers { // otherwise, the cluster may have no networks at all
		task["networks"] = []string{"host"}
	}
	constraints := []object{{"attribute": "hostname", "is": c.hostname()}}
	for name, value := range map[string]string{ // jobs run on Windows, or in another region, only if they ask for it
		"os":     attribute(c.agent, "os").GetText().GetValue(),
		"region": c.agent.GetAgentInfo().GetDomain().GetFaultDomain().GetRegion().GetName(),
	} {
		if value != "" {
			constraints = append(constraints, object{"attribute": name, "is": value})
		}
	}
	return oneOff(c.name, task, constraints...)
}

// StartPeer starts an idle container on another machine, and adds it to the plan.
func (c *Container) StartPeer(ctx context.Context) (Instance, error) {
	if err := c.api.remove(ctx, c.peerName()); err != nil {
		return Instance{}, err
	}
	task := object{"command": fmt.Sprint("exec sleep ", RunTime.Seconds()), "cpus": 0.01, "mem": 32, "networks": []string{clusternet.Name}}
	job := oneOff(c.peerName(), task, object{"attribute": "hostname", "unlike": regexp.QuoteMeta(c.hostname())})
	running := func(i Instance) bool { return i.State == mesos.TaskState_TASK_RUNNING.String() && i.IP != "" }
	_, peer, err := c.api.run(ctx, job, RunTime/5, running)
	if err != nil {
		return Instance{}, err
	}
	if !running(peer) {
		return Instance{}, fmt.Errorf("it has ended on %s: %s", peer.Host, peer.Message)
	}
	c.Plan.Peer = peer.IP
	return peer, nil
}

// readResult returns the result of a task that has finished.
func (c *Container) readResult(ctx context.Context, framework string, i Instance) Result {
	r := Result{Outcome: Passed, Task: i, Probe: &probe.Result{}}
	if !c.Image {
		return r
	}
	task := &mesos.Task{
		TaskId: &mesos.TaskID{Value: &i.ID}, FrameworkId: &mesos.FrameworkID{Value: &framework}, AgentId: &mesos.AgentID{Value: &i.Agent},
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	output, _, err := c.login.Sandbox(task).Read(ctx, "stdout", 0)
	if err == nil {
		err = json.Unmarshal(bytes.TrimSpace(output), r.Probe)
	}
	if err != nil {
		return notTried(fmt.Errorf("read the output of %s: %w", i.ID, err))
	}
	if r.Reason = r.Probe.Problem(); r.Reason != "" {
		r.Outcome = Failed
	}
	return r
}

// LacksVolume reports whether the task has failed because it couldn't get its volume.
func (c *Container) LacksVolume(r Result) bool {
	return r.Outcome == Failed && r.Probe == nil && c.Image && c.Plan.Volume != "" && strings.Contains(r.Task.Message, "volume")
}
