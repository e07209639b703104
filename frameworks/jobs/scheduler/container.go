package scheduler

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/docker"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/secret"
)

func (t task) container() *mesos.ContainerInfo {
	c := &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), Volumes: t.volumes(), NetworkInfos: t.networks(), LinuxInfo: t.linux()}
	c.RlimitInfo, c.Hostname = t.rlimits(), optional(t.Hostname)
	if t.TTY {
		c.TtyInfo = &mesos.TTYInfo{}
		if size := t.TTYSize; size != (job.TTYSize{}) {
			c.TtyInfo.WindowSize = &mesos.TTYInfo_WindowSize{Rows: new(uint32(size.Rows)), Columns: new(uint32(size.Columns))}
		}
	}
	switch {
	case t.likeDocker():
		c.Type, c.Docker = mesos.ContainerInfo_DOCKER.Enum(), t.docker()
	case t.Image != "":
		c.Mesos = t.image(nil)
	case len(c.Volumes)+len(c.NetworkInfos) == 0 && c.LinuxInfo == nil && c.RlimitInfo == nil && !t.TTY:
		return nil
	}
	for _, s := range t.Secrets {
		if s.Pull {
			c.Mesos = t.image(t.secret(s))
		}
	}
	return c
}

// image describes the task's image. A container of type DOCKER has the result, too, if it needs credentials.
func (t task) image(credentials *mesos.Secret) *mesos.ContainerInfo_MesosInfo {
	named := &mesos.Image_Docker{Name: &t.Image, Config: credentials}
	return &mesos.ContainerInfo_MesosInfo{Image: &mesos.Image{Type: mesos.Image_DOCKER.Enum(), Docker: named, Cached: new(!t.ForcePull)}}
}

// likeDocker reports whether the container has the type DOCKER, whose arguments replace all of CMD. With a pull secret, the task has
// jobproto.DockerArgumentsLabel instead, if that is enough.
func (t task) likeDocker() bool {
	return t.Privileged || len(t.DockerParameters) > 0 || t.WorkingDir != "" || t.hasArguments() && !t.PullsWithSecret()
}

func (t task) hasArguments() bool { return t.Image != "" && len(t.Args)+len(t.Entrypoint) > 0 }

// needsArgumentsLabel reports whether the task needs jobproto.DockerArgumentsLabel. Without any entrypoint, it runs the same either way.
func (t task) needsArgumentsLabel() bool {
	return t.version.DockerArguments && t.hasArguments() && !t.likeDocker() && !slices.Equal(t.Entrypoint, []string{""})
}

func (t task) linux() *mesos.LinuxInfo {
	if t.Seccomp == "" && !t.ShareIPC && t.ShmSize == 0 {
		return nil
	}
	l := &mesos.LinuxInfo{}
	if t.Seccomp == "unconfined" {
		l.Seccomp = &mesos.SeccompInfo{Unconfined: new(true)}
	} else if t.Seccomp != "" {
		l.Seccomp = &mesos.SeccompInfo{ProfileName: &t.Seccomp}
	}
	if t.ShareIPC {
		l.IpcMode = mesos.LinuxInfo_SHARE_PARENT.Enum()
	} else if t.ShmSize != 0 {
		l.IpcMode, l.ShmSize = mesos.LinuxInfo_PRIVATE.Enum(), &t.ShmSize
	}
	return l
}

func (t task) rlimits() *mesos.RLimitInfo {
	if len(t.Ulimits) == 0 {
		return nil
	}
	info := &mesos.RLimitInfo{}
	for _, text := range t.Ulimits {
		l, _ := docker.Ulimit(text) // Normalize has checked it
		info.Rlimits = append(info.Rlimits, l)
	}
	return info
}

func (t task) limits() map[string]*mesos.Value_Scalar {
	all := map[string]*mesos.Value_Scalar{}
	for name, limit := range t.Limits {
		all[name] = &mesos.Value_Scalar{Value: new(cmp.Or(limit, math.Inf(1)))}
	}
	return all
}

func (t task) docker() *mesos.ContainerInfo_DockerInfo {
	d := &mesos.ContainerInfo_DockerInfo{Image: &t.Image, Privileged: &t.Privileged, ForcePullImage: &t.ForcePull}
	if len(t.Networks) > 0 {
		d.Network = mesos.ContainerInfo_DockerInfo_USER.Enum()
	}
	if len(t.Entrypoint) > 0 {
		d.Parameters = append(d.Parameters, parameter("entrypoint", t.Entrypoint[0]))
	}
	if t.WorkingDir != "" {
		d.Parameters = append(d.Parameters, parameter("workdir", t.WorkingDir))
	}
	for _, p := range t.DockerParameters {
		key, value, _ := strings.Cut(p, "=")
		d.Parameters = append(d.Parameters, parameter(key, value))
	}
	return d
}

func parameter(key, value string) *mesos.Parameter { return &mesos.Parameter{Key: &key, Value: &value} }

// networks forwards the ports to the first network.
func (t task) networks() (all []*mesos.NetworkInfo) {
	for _, name := range t.Networks {
		labels := t.doorLabels()
		t.Private().AddTo(labels)
		all = append(all, &mesos.NetworkInfo{Name: &name, Labels: labelsOf(job.Merge(t.ownNetworkLabels(name), labels))})
	}
	if len(all) > 0 {
		for _, p := range t.discovery().GetPorts().GetPorts() {
			if t.IsPrivate(p.GetName()) {
				continue
			}
			all[0].PortMappings = append(all[0].PortMappings, &mesos.NetworkInfo_PortMapping{HostPort: p.Number, ContainerPort: t.inner(p.GetName()), Protocol: p.Protocol})
		}
	}
	return all
}

func (t task) volumes() []*mesos.Volume {
	all := t.uploadVolumes() // first, because an empty volume is filled with what it covers
	for _, v := range t.Volumes {
		v.Name = v.NameFor(t.instance.Index)
		m := mount(v)
		if v.Image != "" {
			m.Image = &mesos.Image{Type: mesos.Image_DOCKER.Enum(), Docker: &mesos.Image_Docker{Name: &v.Image}, Cached: new(!t.ForcePull)}
		}
		all = append(all, m)
	}
	for _, s := range t.Secrets {
		if s.File != "" {
			all = append(all, file(s.File, t.secret(s)))
		}
	}
	for _, id := range t.Identities {
		all = append(all, file(id.Path, secretReference(secret.IdentityName, id.Audience)))
	}
	// Secrets are the API's only way to send the content of a file.
	for _, f := range t.AllFiles() {
		all = append(all, file(f.Path, secretValue(f.Bytes())))
	}
	return all
}

func file(path string, content *mesos.Secret) *mesos.Volume {
	return &mesos.Volume{ContainerPath: &path, Mode: mesos.Volume_RO.Enum(), Source: &mesos.Volume_Source{Type: mesos.Volume_Source_SECRET.Enum(), Secret: content}}
}

func mount(v job.Volume) *mesos.Volume {
	m := &mesos.Volume{ContainerPath: &v.Path, HostPath: optional(v.HostPath), Mode: mesos.Volume_RW.Enum()}
	if v.ReadOnly {
		m.Mode = mesos.Volume_RO.Enum()
	}
	if v.Size != "" {
		v.Options = job.Merge(v.Options, map[string]string{"size": v.Size})
	}
	if v.Name != "" {
		m.Source = &mesos.Volume_Source{Type: mesos.Volume_Source_DOCKER_VOLUME.Enum(), DockerVolume: &mesos.Volume_Source_DockerVolume{
			Driver: new(v.DriverName()), Name: &v.Name, DriverOptions: &mesos.Parameters{Parameter: pairs(v.Options, parameter)},
		}}
	}
	return m
}
