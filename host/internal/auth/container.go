package auth

import (
	"path"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/docker"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// image returns the image that a task runs in. A custom executor runs its tasks itself, so they run in the executor's image.
func image(info *mesos.TaskInfo) authorizer.Value {
	c := info.GetContainer()
	if e := info.GetExecutor(); e != nil && e.GetType() != mesos.ExecutorInfo_DEFAULT {
		c = e.GetContainer()
	}
	switch i := c.GetMesos().GetImage(); {
	case c.GetType() == mesos.ContainerInfo_DOCKER:
		return text(c.GetDocker().GetImage())
	case i.GetType() == mesos.Image_APPC:
		return text(i.GetAppc().GetName())
	default:
		return text(i.GetDocker().GetName())
	}
}

// hostPaths returns the paths of the agent's machine that a task mounts. Agents refuse those that lead through symbolic links, so these
// are the ones that the task sees.
func hostPaths(info *mesos.TaskInfo) authorizer.Value {
	var paths []string
	for _, v := range info.GetContainer().GetVolumes() {
		for _, path := range []string{v.GetHostPath(), v.GetSource().GetHostPath().GetPath()} {
			if path != "" {
				paths = append(paths, cleanPath(path))
			}
		}
	}
	return list(paths)
}

// cleanPath resolves the dots in a path as its agent will. Paths of Windows get slashes, so that the same rules work for them:
// C:\data\x\..\web becomes C:/data/web.
func cleanPath(p string) string {
	if len(p) > 2 && p[0] != '/' && (p[1:3] == `:\` || p[1:3] == ":/") {
		return p[:2] + path.Clean(strings.ReplaceAll(p[2:], `\`, "/"))
	}
	return path.Clean(p)
}

// capabilities returns the capabilities that a task asks for, whether it gets them itself or only programs that it runs.
// It leaves out those that the task could have without asking; the launcher's askedCapabilities keeps that true.
// With AsRoot, a task that asks for no others counts as one that gets the default, with two that a policy may want to deny.
func capabilities(info *mesos.TaskInfo, trust containerizer.Trust) authorizer.Value {
	names := docker.Requested(info, trust == containerizer.AsUser)
	if linux := info.GetContainer().GetLinuxInfo(); trust == containerizer.InNamespace &&
		linux.GetEffectiveCapabilities() == nil && linux.GetCapabilityInfo() == nil {
		names = slices.DeleteFunc(names, func(name string) bool { return name == docker.AuditWrite })
	}
	if trust == containerizer.AsRoot && names == nil {
		names = []string{"CAP_MKNOD", "CAP_NET_RAW"}
	}
	return list(names)
}

// rlimits returns the names of the limits of setrlimit(2) that a task sets.
func rlimits(info *mesos.TaskInfo) authorizer.Value {
	var names []string
	for _, l := range info.GetContainer().GetRlimitInfo().GetRlimits() {
		names = append(names, "RLIMIT_"+strings.TrimPrefix(l.GetType().String(), "RLMT_"))
	}
	return list(names)
}

func seccompProfile(info *mesos.TaskInfo) authorizer.Value {
	asked := info.GetContainer().GetLinuxInfo().GetSeccomp()
	if asked.GetUnconfined() {
		return text("unconfined")
	}
	return text(asked.GetProfileName())
}

// privileges returns what a task asks for that no container has by default, apart from capabilities.
func privileges(info *mesos.TaskInfo) authorizer.Value {
	var names []string
	c := info.GetContainer()
	if c.GetDocker().GetPrivileged() {
		names = append(names, "privileged")
	}
	if c.GetLinuxInfo().GetIpcMode() == mesos.LinuxInfo_SHARE_PARENT {
		names = append(names, "agent_ipc")
	}
	if c.GetLinuxInfo().GetSharePidNamespace() {
		names = append(names, "agent_pid")
	}
	return list(names)
}

// list returns a list of texts, or nothing if it's empty.
func list(items []string) authorizer.Value {
	if len(items) == 0 {
		return authorizer.Value{}
	}
	return authorizer.StringsValue(valid(items))
}
