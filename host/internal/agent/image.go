package agent

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/docker"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// checkImage returns an error if the container needs an image that this agent can't use, or options of Docker that it doesn't
// have.
func checkImage(c *mesos.ContainerInfo) error {
	if c == nil {
		return nil
	}
	if c.GetType() == mesos.ContainerInfo_DOCKER {
		return checkDocker(c.GetDocker())
	}
	i := c.GetMesos().GetImage()
	switch {
	case i == nil:
		return nil
	case i.GetType() == mesos.Image_APPC:
		return checkAppc(i.GetAppc())
	case i.GetType() != mesos.Image_DOCKER:
		return fmt.Errorf("this agent doesn't support images of type %s, only DOCKER and APPC", i.GetType())
	case i.GetDocker().GetName() == "":
		return errors.New("the image has no name: container.mesos.image.docker.name is not set")
	case i.GetDocker().GetCredential() != nil:
		return errors.New("this agent doesn't support container.mesos.image.docker.credential: use config instead")
	}
	return nil
}

func checkAppc(i *mesos.Image_Appc) error {
	if i.GetName() == "" {
		return errors.New("the image has no name: appc.name is not set")
	}
	return nil
}

// checkDocker returns an error for the first of Docker's options that this agent doesn't have.
func checkDocker(d *mesos.ContainerInfo_DockerInfo) error {
	switch {
	case d.GetImage() == "":
		return errors.New("the container has no image: container.docker.image is not set")
	case d.GetVolumeDriver() != "":
		return errors.New("container.docker.volume_driver is set: name the driver in the volume's source")
	}
	_, err := docker.OptionsOf(d)
	return err
}

// image returns the image that a container asks for, or nil.
func image(c *mesos.ContainerInfo) *containerizer.Image {
	if c == nil {
		return nil
	}
	i := c.GetMesos().GetImage()
	config := i.GetDocker().GetConfig() // DockerInfo has no field for credentials, so both types of containers have them here
	if d := c.GetDocker(); c.GetType() == mesos.ContainerInfo_DOCKER {
		o, _ := docker.OptionsOf(d) // checkDocker has checked them
		return &containerizer.Image{
			Name: d.GetImage(), Refresh: d.GetForcePullImage(), LikeDocker: true, Entrypoint: o.Entrypoint, WorkingDir: o.WorkingDir, ReadOnly: o.ReadOnly,
			StopSignal: o.StopSignal, Groups: o.Groups, Hosts: hosts(o.Hosts), Runtime: o.Runtime,
			DockerConfig: string(config.GetValue().GetData()), ConfigReference: reference(config),
		}
	}
	if i == nil {
		return nil
	}
	if i.GetType() == mesos.Image_APPC {
		return &containerizer.Image{
			Name: i.GetAppc().GetName(), Appc: &containerizer.Appc{ID: i.GetAppc().GetId(), Labels: labels(i.GetAppc().GetLabels())}, Refresh: !i.GetCached(),
		}
	}
	return &containerizer.Image{
		Name: i.GetDocker().GetName(), Refresh: !i.GetCached(),
		DockerConfig: string(config.GetValue().GetData()), ConfigReference: reference(config),
	}
}

// followDockerArguments applies jobproto.DockerArgumentsLabel.
func followDockerArguments(s *containerizer.Spec) {
	if s.Labels[jobproto.DockerArgumentsLabel] != "true" || s.Image == nil || s.Image.LikeDocker {
		return
	}
	s.Image.LikeDocker = true
	if c := &s.Command; !c.Shell && c.Value != "" {
		s.Image.Entrypoint = new(c.Value)
		c.Value, c.Arguments = "", c.Arguments[min(1, len(c.Arguments)):] // the first one is the program's name
	}
}

func hosts(all []docker.Host) (out []containerizer.Host) {
	for _, h := range all {
		out = append(out, containerizer.Host(h))
	}
	return out
}

// addOptions adds what only containers of type DOCKER can ask for, besides their image.
func addOptions(s *containerizer.Spec, d *mesos.ContainerInfo_DockerInfo) {
	o, _ := docker.OptionsOf(d) // checkDocker has checked them
	s.Linux.Privileged, s.Linux.Devices, s.Linux.NoNewPrivileges = d.GetPrivileged(), o.Devices, o.NoNewPrivileges
	for _, m := range o.Memory {
		s.LocalVolumes = append(s.LocalVolumes, containerizer.LocalVolume{Memory: m.Options, Path: m.Path})
	}
}

// warnOfIgnored logs the Docker parameters of a container that have no effect.
func (a *Agent) warnOfIgnored(s *containerizer.Spec, c *mesos.ContainerInfo) {
	if o, _ := docker.OptionsOf(c.GetDocker()); len(o.Ignored) > 0 { // checkDocker has checked them
		a.complain(slog.LevelWarn, s.Principal, "Docker parameters ignored: docs/reference/containers.md says what replaces them",
			slog.String("container", s.ID), slog.String("parameters", strings.Join(o.Ignored, " ")))
	}
}
