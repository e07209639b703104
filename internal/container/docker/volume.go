package docker

import (
	"errors"
	"fmt"
	"strings"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// BindPaths turns the Docker volumes whose names are absolute paths into host paths. Call it before a policy sees the container, which
// may be nil.
//
// Mesos passes such a name to `docker run -v`, which ignores the driver and its options. In a container of type MESOS, the name goes to
// the driver, so there it only counts as a path with DefaultDriver.
func BindPaths(c *mesos.ContainerInfo) {
	for _, v := range c.GetVolumes() {
		d := v.GetSource().GetDockerVolume()
		if v.GetSource().GetType() != mesos.Volume_Source_DOCKER_VOLUME || !strings.HasPrefix(d.GetName(), "/") {
			continue
		}
		if c.GetType() == mesos.ContainerInfo_DOCKER || d.GetDriver() == DefaultDriver || d.GetDriver() == "" {
			v.Source = hostPath(d.GetName())
		}
	}
}

func hostPath(path string) *mesos.Volume_Source {
	return &mesos.Volume_Source{Type: mesos.Volume_Source_HOST_PATH.Enum(), HostPath: &mesos.Volume_Source_HostPath{Path: &path}}
}

// volume adds NAME:PATH[:OPTIONS] or /FROM:PATH[:OPTIONS].
func (t *translation) volume(value string) error {
	parts := strings.SplitN(value, ":", 4) // a fourth part is an error, and there may be millions
	if len(parts) < 2 || len(parts) > 3 || parts[0] == "" || !strings.HasPrefix(parts[1], "/") {
		return errors.New("want NAME:PATH or /FROM:PATH, and perhaps :ro")
	}
	v := &mesos.Volume{Mode: mesos.Volume_RW.Enum(), ContainerPath: &parts[1], Source: named(t.driver, parts[0])}
	if strings.HasPrefix(parts[0], "/") {
		v.Source = hostPath(parts[0])
	}
	if len(parts) == 3 {
		for option := range strings.SplitSeq(parts[2], ",") {
			if err := addOption(v, option); err != nil {
				return err
			}
		}
	}
	t.Container.Volumes = append(t.Container.Volumes, v)
	return nil
}

func addOption(v *mesos.Volume, option string) error {
	propagation := mesos.MountPropagation_UNKNOWN
	switch option {
	case "ro":
		v.Mode = mesos.Volume_RO.Enum()
		return nil
	case "rw", "z", "Z", "private", "rprivate", "nocopy":
		return nil
	case "slave", "rslave":
		propagation = mesos.MountPropagation_HOST_TO_CONTAINER
	case "shared", "rshared":
		propagation = mesos.MountPropagation_BIDIRECTIONAL
	}
	if propagation == mesos.MountPropagation_UNKNOWN || v.Source.HostPath == nil {
		return fmt.Errorf("unknown option %.80q", option)
	}
	v.Source.HostPath.MountPropagation = &mesos.MountPropagation{Mode: &propagation}
	return nil
}

func named(driver, name string) *mesos.Volume_Source {
	return &mesos.Volume_Source{Type: mesos.Volume_Source_DOCKER_VOLUME.Enum(), DockerVolume: &mesos.Volume_Source_DockerVolume{Driver: &driver, Name: &name}}
}
