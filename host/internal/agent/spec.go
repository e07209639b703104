package agent

import (
	"math"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/task/taskinfo"
	"github.com/mezzo-cluster/mezzo/internal/container/stdin"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// spec returns the specification of a container. For an executor's own, ti is the result of runas.Executor.
func (a *Agent) spec(c *container, ti *mesos.TaskInfo) containerizer.Spec {
	t, e := c.task, c.executor
	s := askedFor(ti)
	s.ID, s.Sandbox, s.Agent, s.Scheduled = c.id, c.directory, a.agentID, true
	s.Framework, s.Principal, s.Checkpoint = e.framework.id, e.framework.principal, e.framework.checkpoint
	s.Executor, s.Role, s.ShutdownGrace, s.CommandTask = e.id, e.role, a.shutdownGrace(e), e.described == nil
	a.warnOfIgnored(&s, ti.GetContainer())
	if t != nil {
		followImageDigest(&s) // only for tasks, because the master doesn't check an executor's labels
		s.Task, s.Probes, s.Resources = t.id, t.probes(ti), t.facts.resources
		s.ImageCheck = s.Labels[imageCheckLabel] == "true" && ti.GetHealthCheck() == nil
	}
	if c.nested() {
		s.Parent, s.ShareCgroups = e.container.id, !t.facts.ownCgroups
	}
	if a.cfg.TaskUser == "" {
		s.User, s.ImageUser, s.Trust = c.choice().User(c.user()), c.choice().ImageUser, c.choice().Trust
	}
	return s
}

// askedFor returns the part of a container's specification that depends only on its task.
func askedFor(ti *mesos.TaskInfo) containerizer.Spec {
	s := containerizer.Spec{
		Command:      command(ti.GetCommand()),
		URIs:         uris(ti.GetCommand()),
		Limits:       limits(ti),
		Rlimits:      rlimits(ti.GetContainer().GetRlimitInfo()),
		Labels:       labels(ti.GetLabels()),
		Volumes:      volumes(ti.GetContainer().GetVolumes()),
		LocalVolumes: localVolumes(ti.GetContainer().GetVolumes()),
		ImageVolumes: imageVolumes(ti.GetContainer().GetVolumes()),
		Image:        image(ti.GetContainer()),
		Networks:     taskinfo.Networks(ti.GetContainer()),
		Stdin:        stdin.Wanted(ti.GetLabels()),
		Terminal:     TerminalOf(ti.GetContainer().GetTtyInfo()),
		Hostname:     ti.GetContainer().GetHostname(),
	}
	s.Linux, _ = linux(ti.GetContainer().GetLinuxInfo()) // readFacts has checked it
	if c := ti.GetContainer(); c.GetType() == mesos.ContainerInfo_DOCKER {
		addOptions(&s, c.GetDocker())
	}
	followDockerArguments(&s)
	return s
}

// defaultContainer returns what a container gets that asks for nothing. In a task group, the executor gets the networks and
// each task the rest.
func (a *Agent) defaultContainer(c *container) *mesos.ContainerInfo {
	all := a.cfg.DefaultContainer
	if all == nil || c.executor.described == nil || c.executor.custom {
		return all
	}
	if !c.nested() {
		return &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), NetworkInfos: all.GetNetworkInfos(), Hostname: all.Hostname}
	}
	rest := proto.CloneOf(all)
	rest.NetworkInfos, rest.Hostname = nil, nil
	return rest
}

func command(c *mesos.CommandInfo) containerizer.Command {
	out := containerizer.Command{Shell: c.GetShell(), Value: c.GetValue(), Arguments: c.GetArguments()}
	for _, v := range c.GetEnvironment().GetVariables() {
		variable := containerizer.Variable{Name: v.GetName(), Value: v.GetValue()}
		if v.GetType() == mesos.Environment_Variable_SECRET {
			variable.Value, variable.Secret = string(v.GetSecret().GetValue().GetData()), true
			variable.Reference = reference(v.GetSecret())
		}
		out.Environment = append(out.Environment, variable)
	}
	return out
}

func uris(c *mesos.CommandInfo) []containerizer.URI {
	var out []containerizer.URI
	for _, u := range c.GetUris() {
		out = append(out, containerizer.URI{
			Value: u.GetValue(), Extract: u.GetExtract(), Executable: u.GetExecutable(), OutputFile: u.GetOutputFile(), Cache: u.GetCache(),
		})
	}
	return out
}

// limits ignores errors because readFacts has already checked the limits.
func limits(ti *mesos.TaskInfo) map[string]resource.Limit {
	out := map[string]resource.Limit{}
	for name, v := range ti.GetLimits() {
		if l, err := resource.ParseLimit(v.GetValue()); err == nil {
			out[name] = l
		}
	}
	return out
}

// rlimits converts Mesos's RLMT_NOFILE to RLIMIT_NOFILE, and missing values to no limit.
func rlimits(info *mesos.RLimitInfo) []containerizer.Rlimit {
	var out []containerizer.Rlimit
	for _, r := range info.GetRlimits() {
		l := containerizer.Rlimit{
			Type: "RLIMIT_" + strings.TrimPrefix(r.GetType().String(), "RLMT_"),
			Soft: math.MaxUint64, Hard: math.MaxUint64,
		}
		if r.Soft != nil && r.Hard != nil {
			l.Soft, l.Hard = r.GetSoft(), r.GetHard()
		}
		out = append(out, l)
	}
	return out
}

func labels(ls *mesos.Labels) map[string]string {
	out := make(map[string]string, len(ls.GetLabels()))
	for _, l := range ls.GetLabels() {
		out[l.GetKey()] = l.GetValue()
	}
	return out
}
