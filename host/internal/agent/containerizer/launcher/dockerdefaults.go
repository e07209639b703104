package launcher

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// wantsDockerDefaults reports whether a container gets Docker's working directory and HOSTNAME. That's the case if the
// task asked to run as its image's user, even if the policies denied that request.
func wantsDockerDefaults(s *containerizer.Spec) bool {
	if s.Image == nil || onWindows {
		return false
	}
	label := s.Labels[runas.Label]
	return s.Trust != containerizer.AsUser || label == "true" || s.Image.LikeDocker && label != "false"
}

// startsInRoot reports whether a command starts in / instead of the sandbox. That's the case for the image's own
// program if the image has no WORKDIR, because an ENTRYPOINT such as ["./start"] expects /. A task that overrides the
// program, or puts files into the sandbox, starts in the sandbox.
func startsInRoot(s *containerizer.Spec, i *isolator.Image) bool {
	own := slices.Concat(i.Entrypoint, i.Cmd)
	return i.WorkingDir == "" && len(own) > 0 && !s.Command.Shell && s.Command.Value == own[0] && wantsDockerDefaults(s) && !fillsSandbox(s)
}

func fillsSandbox(s *containerizer.Spec) bool {
	return len(s.URIs) > 0 || !s.Resources.PersistentVolumes().IsEmpty() ||
		slices.ContainsFunc(s.Volumes, func(v containerizer.Volume) bool { return !filepath.IsAbs(v.Path) }) ||
		slices.ContainsFunc(s.LocalVolumes, func(v containerizer.LocalVolume) bool { return !filepath.IsAbs(v.Path) }) ||
		slices.ContainsFunc(s.ImageVolumes, func(v containerizer.ImageVolume) bool { return !filepath.IsAbs(v.Path) })
}

func (m *merged) imageEnvironment(s *containerizer.Spec) []string {
	if m.image == nil {
		return nil
	}
	if !wantsDockerDefaults(s) {
		return m.image.Env
	}
	return append([]string{"HOSTNAME=" + m.seenHostname()}, m.image.Env...)
}

// seenHostname returns the host name that the command sees: its own, its parent's, or the machine's.
func (m *merged) seenHostname() string {
	if m.Hostname != "" {
		return m.Hostname
	}
	for _, file := range m.parent.NetworkFiles {
		if file.Destination == "/etc/hostname" {
			if name, err := os.ReadFile(file.Source); err == nil {
				return strings.TrimSpace(string(name))
			}
		}
	}
	name, _ := os.Hostname()
	return name
}
