package doctor

import (
	"bytes"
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

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/probe"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/internal/encoding/shell"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

const (
	// roomTime is how long a trial's job waits for resources.
	roomTime = 5 * time.Second
	// runTime limits how long the trial's containers run, and allows for a very busy machine. cleanupTime limits their removal.
	runTime, cleanupTime = 45 * time.Second, 20 * time.Second
	volumePath           = "/data"
)

// containerTrial runs the probe on this machine as a team's job. It also starts an idle container on another machine,
// as the probe's peer.
type containerTrial struct {
	*trial

	api   jobsAPI
	agent *master.Response_GetAgents_Agent
	// hasPeers is set if another machine can run containers on the network.
	hasPeers bool
}

// prepareContainer finds this machine's agent and a job scheduler. The error says why no container can be tested.
func (t *trial) prepareContainer(ctx context.Context) (*containerTrial, error) {
	if t.Login == nil {
		return nil, errNoLogin
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	agents, err := t.Login.Agents(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w (%w)", errNoLogin, err)
	}
	c := &containerTrial{trial: t}
	for _, a := range agents {
		switch {
		case a.GetAgentInfo().GetHostname() != t.hostname:
			c.hasPeers = c.hasPeers || a.GetActive() && isOnNetwork(a)
		case a.GetActive() && c.agent != nil:
			return nil, fmt.Errorf("several agents have the host name %s", t.hostname)
		case a.GetActive():
			c.agent = a
		}
	}
	if c.agent == nil {
		return nil, fmt.Errorf("the cluster of your login has no active agent named %s", t.hostname)
	}
	// Don't start a trial unless the caller may remove its image afterward. By default, only administrators may.
	_, others := storedImages(t.settings.Agent.WorkDir)
	if err := pruneImages(ctx, t.Login, c.ownAgent(), others); leader.IsStatus(err, http.StatusForbidden) {
		return nil, errNoLogin
	}
	c.api, err = findScheduler(ctx, t.Login.Client)
	return c, err
}

func (c *containerTrial) ownAgent() *client.Agent {
	return &client.Agent{ID: c.agent.GetAgentInfo().GetId().GetValue()}
}

func isOnNetwork(a *master.Response_GetAgents_Agent) bool {
	return slices.ContainsFunc(a.GetAgentInfo().GetAttributes(), func(a *mesos.Attribute) bool { return a.GetName() == clusternet.Attribute })
}

// jobName returns the same name for all trials on a machine, so that a new trial removes the leftovers of a killed one.
func (c *containerTrial) jobName() string {
	sum := sha256.Sum256([]byte(c.hostname))
	return fmt.Sprintf("mezzo-doctor-%x", sum[:4])
}

func (c *containerTrial) peerName() string { return c.jobName() + "-peer" }

// run tests the containers, and removes them even if ctx is canceled.
func (c *containerTrial) run(ctx context.Context) []Finding {
	if err := c.cleanUp(ctx); err != nil {
		return notTried(fmt.Errorf("remove what an earlier check has left: %w", err))
	}
	limited, cancel := context.WithTimeout(ctx, runTime)
	defer cancel()
	found := c.try(limited)
	if err := c.cleanUp(context.WithoutCancel(ctx)); err != nil {
		found = append(found, named("container", []Finding{warning(c.again(), "the next check removes what this one has left: %v", err)})...)
	}
	return found
}

func (c *containerTrial) cleanUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, cleanupTime)
	defer cancel()
	return repeat(ctx, func() error {
		if err := errors.Join(c.api.purge(ctx, c.jobName()), c.api.purge(ctx, c.peerName())); err != nil {
			return err
		}
		return removeImages(ctx, c.Login, c.ownAgent(), c.settings.Agent.WorkDir)
	})
}

// repeat retries try until it succeeds. If ctx ends first, it returns the last error.
func repeat(ctx context.Context, try func() error) error {
	for {
		if err := try(); err == nil || pause(ctx) != nil {
			return err
		}
	}
}

func (c *containerTrial) try(ctx context.Context) (found []Finding) {
	image, stop, err := serveImage(ctx)
	if err != nil {
		return notTried(err)
	}
	defer stop() //nolint:errcheck // the registry is temporary, so an error from stopping it is harmless
	plan := c.plan(ctx)
	var peer instance
	if isOnNetwork(c.agent) && c.hasPeers && c.hasWireGuard(ctx) {
		if peer, err = c.startPeer(ctx); err != nil {
			found = named("tunnel", []Finding{warning("", "no container on another machine was tried: %v", err)})
		}
		plan.Peer = peer.IP
	}
	return append(c.runProbe(ctx, image, plan, peer.Host), found...)
}

// runProbe runs the probe's job. If the machine can't provide the planned volume, it runs the job again without a volume.
func (c *containerTrial) runProbe(ctx context.Context, image string, plan probe.Plan, peerHost string) []Finding {
	status, ended, err := c.api.run(ctx, c.job(image, plan), func(instance) bool { return false })
	failed := ended.State == mesos.TaskState_TASK_FAILED.String()
	switch {
	case err != nil:
		return notTried(err)
	case failed && plan.Volume != "" && strings.Contains(ended.Message, "volume"):
		lack := warning("",
			"a container can't have a local volume with a size: %s\nThat needs free space, loop devices and e2fsprogs.", ended.Message)
		if err := repeat(ctx, func() error { return c.api.purge(ctx, c.jobName()) }); err != nil {
			return append(notTried(err), named("volume", []Finding{lack})...)
		}
		plan.Volume = ""
		return append(c.runProbe(ctx, image, plan, peerHost), named("volume", []Finding{lack})...)
	case failed:
		return named("container", []Finding{failure("mezzo logs "+ended.ID,
			"a container of the team %s doesn't run here: %s\nThe task's output and the agent's log may say more.", c.api.team, ended.Message)})
	case ended.State != mesos.TaskState_TASK_FINISHED.String(): // a policy refused the task, or somebody killed it
		return notTried(errors.New(ended.Message))
	}
	result, err := c.readResult(ctx, status.FrameworkID, ended)
	if err != nil {
		return notTried(err)
	}
	return c.describe(plan, result, peerHost)
}

// plan returns the probe steps that this machine supports. The caller adds the peer.
func (c *containerTrial) plan(ctx context.Context) (plan probe.Plan) {
	if slices.ContainsFunc(c.settings.Of("volume"), func(p config.Plugin) bool { return p.Name == "local" }) {
		plan.Volume = volumePath
	}
	if !isOnNetwork(c.agent) {
		return plan
	}
	plan.NameVariable = "MEZZO_NAME" // this variable holds a service instance's full DNS name
	host, port, _ := net.SplitHostPort(c.api.address)
	addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip4", host)
	if i := slices.IndexFunc(addresses, func(a netip.Addr) bool { return !a.IsLoopback() }); i >= 0 { // containers can't reach loopback
		plan.Scheduler = net.JoinHostPort(addresses[i].Unmap().String(), port)
	}
	return plan
}

// job returns the probe's job. It runs only once, but is a service, because only a service's volumes can be deleted with the job.
func (c *containerTrial) job(image string, plan probe.Plan) object {
	task := object{"image": image, "cpus": 0.01, "mem": 64, "env": object{probe.PlanVariable: string(encode(plan))},
		"networks": []string{"host"}}
	if isOnNetwork(c.agent) {
		task["networks"] = []string{clusternet.Name}
	} else if !c.hasPeers {
		delete(task, "networks") // the cluster may have no networks at all
	}
	if plan.Volume != "" {
		task["volume"] = []object{{"path": plan.Volume, "name": c.jobName(), "team_prefix": true, "anonymous": true, "size": "16MiB"}}
	}
	return object{
		"name": c.jobName(), "task": task, "restart": object{"when": "failure", "retries": 0},
		"constraint": []object{{"attribute": "hostname", "is": c.hostname}},
	}
}

// startPeer starts a container on another machine. It uses no image, because only this machine can reach the temporary image registry.
func (c *containerTrial) startPeer(ctx context.Context) (instance, error) {
	job := object{
		"name": c.peerName(), "type": "batch", "constraint": []object{{"attribute": "hostname", "unlike": regexp.QuoteMeta(c.hostname)}},
		"task": object{"command": fmt.Sprint("exec sleep ", runTime.Seconds()), "cpus": 0.01, "mem": 32, "networks": []string{clusternet.Name}},
	}
	ctx, cancel := context.WithTimeout(ctx, runTime/3)
	defer cancel()
	running := func(i instance) bool { return i.State == mesos.TaskState_TASK_RUNNING.String() && i.IP != "" }
	_, peer, err := c.api.run(ctx, job, running)
	if err == nil && !running(peer) {
		return instance{}, fmt.Errorf("it has ended on %s: %s", peer.Host, peer.Message)
	}
	return peer, err
}

func (c *containerTrial) readResult(ctx context.Context, framework string, i instance) (result probe.Result, _ error) {
	task := &mesos.Task{
		TaskId: &mesos.TaskID{Value: &i.ID}, FrameworkId: &mesos.FrameworkID{Value: &framework}, AgentId: &mesos.AgentID{Value: &i.Agent},
	}
	output, _, err := c.Login.Sandbox(task).Read(ctx, "stdout", 0)
	if err == nil {
		err = json.Unmarshal(bytes.TrimSpace(output), &result)
	}
	if err != nil {
		return result, fmt.Errorf("read the output of %s: %w", i.ID, err)
	}
	return result, nil
}

// describe returns a finding for the container, and one for each step of its plan.
func (c *containerTrial) describe(plan probe.Plan, result probe.Result, peerHost string) []Finding {
	features := []string{"from an image"}
	if result.UserNamespace {
		features = append(features, "in a user namespace")
	}
	if isOnNetwork(c.agent) {
		features = append(features, `on the network "cluster"`)
	}
	found := named("container", []Finding{fine("a container of the team %s runs here, %s", c.api.team, strings.Join(features, ", "))})
	add := func(check, target, problem string, good, bad Finding) {
		if problem != "" {
			good = bad
		}
		if target != "" {
			found = append(found, named(check, []Finding{good})...)
		}
	}
	add("volume", plan.Volume, result.Volume, fine("it writes to a local volume"),
		failure("findmnt -T "+shell.Word(c.settings.Agent.WorkDir),
			"it can't write to a local volume: %s\nThe disk may be full or read-only.", result.Volume))
	add("names", plan.NameVariable, result.Name, fine("it resolves its job's name"), c.namesFailure(result.Name))
	add("scheduler", plan.Scheduler, result.Scheduler, fine("it reaches the job scheduler at %s", plan.Scheduler),
		c.schedulerFailure(plan.Scheduler, result.Scheduler))
	add("tunnel", plan.Peer, result.Peer, fine("it reaches a container on %s", peerHost), c.peerFailure(peerHost, result.Peer))
	return found
}
