package launcher

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

const hostsFile = "/etc/hosts"

// prepareHosts appends the task's add-host entries to a copy of the container's /etc/hosts, and mounts the copy over the original.
func (l *Launcher) prepareHosts(_ context.Context, c *container, plan *merged) error {
	if c.spec.Image == nil || len(c.spec.Image.Hosts) == 0 {
		return nil
	}
	if !l.config.mounts() {
		return errors.New("the Docker parameter add-host needs an agent that runs as root on Linux, with the linux launcher")
	}
	if slices.ContainsFunc(c.spec.LocalVolumes, func(v containerizer.LocalVolume) bool { return v.Path == hostsFile }) {
		return errors.New("the task has the Docker parameter add-host and its own /etc/hosts: put the names into that file")
	}
	source := hostsFile
	for _, m := range plan.Mounts {
		if filepath.Clean(m.Destination) == hostsFile {
			source = m.Source
		}
	}
	text, err := os.ReadFile(source)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read the container's hosts file: %w", err)
	}
	if len(text) > 0 && text[len(text)-1] != '\n' {
		text = append(text, '\n')
	}
	for _, h := range c.spec.Image.Hosts {
		if !h.Address.IsValid() {
			agent, err := netip.ParseAddrPort(l.config.Agent.Endpoint)
			if h.Address = agent.Addr(); err != nil || h.Address.IsLoopback() && len(plan.Networks) > 0 {
				return fmt.Errorf("the Docker parameter add-host=%s:host-gateway needs an agent with an address that the task can reach, not %q",
					h.Name, l.config.Agent.Endpoint)
			}
		}
		text = fmt.Appendf(text, "%s\t%s\n", h.Address, h.Name)
	}
	plan.volumes = append(plan.volumes, isolator.Mount{
		Type: isolator.SecretMount, Source: strconv.Itoa(len(plan.secrets)), Destination: hostsFile, Options: []string{"ro", "nosuid", "nodev", "noexec"},
	})
	plan.secrets = append(plan.secrets, secretFile{string(text), 0o444})
	return nil
}
