package cli

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// defaultDriver is the driver for volumes that don't name one, as in Docker.
const defaultDriver = "local"

// volumeFlag matches SOURCE:PATH[:OPTIONS]. The source and the path can begin with a Windows drive letter.
const volumeFlag = `^([A-Za-z]:\\[^:]*|[^:]+):([A-Za-z]:[\\/][^:]*|[^:]+)(?::(.*))?$`

func (f *runFlags) addVolumes(t *mesos.TaskInfo) error {
	for _, text := range f.volumes {
		v, err := parseVolume(text)
		if err != nil {
			return fmt.Errorf("--volume %q %w", text, err)
		}
		c := container(t)
		c.Volumes = append(c.Volumes, v)
	}
	return nil
}

func parseVolume(text string) (*mesos.Volume, error) {
	parts := regexp.MustCompile(volumeFlag).FindStringSubmatch(text)
	if parts == nil || strings.HasSuffix(parts[1], "/") && !strings.Contains(strings.TrimSuffix(parts[1], "/"), "/") {
		return nil, errors.New("is neither [DRIVER/]NAME:PATH nor /FROM:PATH")
	}
	source, v := parts[1], &mesos.Volume{Mode: mesos.Volume_RW.Enum(), ContainerPath: &parts[2], Source: &mesos.Volume_Source{}}
	driver, name, named := strings.Cut(source, "/")
	switch {
	case driver == "" || strings.Contains(source, `:\`):
		v.Source.Type, v.Source.HostPath = mesos.Volume_Source_HOST_PATH.Enum(), &mesos.Volume_Source_HostPath{Path: &source}
	case named && strings.Trim(driver, ".") == "":
		return nil, errors.New("has a relative path: name a path of the agent's machine, beginning with /")
	default:
		if !named {
			driver, name = defaultDriver, source
		}
		v.Source.Type, v.Source.DockerVolume = mesos.Volume_Source_DOCKER_VOLUME.Enum(), &mesos.Volume_Source_DockerVolume{Driver: &driver, Name: &name}
	}
	for option := range strings.FieldsFuncSeq(parts[3], func(r rune) bool { return r == ',' }) {
		size, sized := strings.CutPrefix(option, "size=")
		switch {
		case option == "ro":
			v.Mode = mesos.Volume_RO.Enum()
		case option == "rw", option == "z", option == "Z": // ignore Docker's SELinux labels
		case sized && v.Source.DockerVolume != nil:
			v.Source.DockerVolume.DriverOptions = &mesos.Parameters{Parameter: []*mesos.Parameter{{Key: new("size"), Value: &size}}}
		default:
			return nil, fmt.Errorf("has the unknown option %q: use ro, rw, or for a named volume size=SIZE", option)
		}
	}
	return v, nil
}
