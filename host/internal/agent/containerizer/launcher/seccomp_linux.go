package launcher

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/kernel"
)

// seccomp returns the profile for the command's system calls as JSON, or nothing if they aren't checked.
func (m *merged) seccomp(site Privileges, asked containerizer.Linux, has *capabilitySets) (string, error) {
	name := cmp.Or(asked.SeccompProfile, site.SeccompProfile)
	if asked.Unconfined || name == "" && (len(m.RootFS) == 0 || asked.Privileged) {
		return "", nil
	}
	key := profileKey{name: name, bounding: m.profileCapabilities(asked, has)}
	path, err := profilePath(site.SeccompDir, name)
	if err == nil && name != "" {
		var info os.FileInfo
		if info, err = os.Stat(path); err == nil {
			key.modified = info.ModTime()
		}
	}
	var text string
	if err == nil {
		text, err = site.profiles.get(key, func() (string, error) { return profileText(path, key.bounding) })
	}
	if err != nil {
		return "", fmt.Errorf("seccomp profile %q: %w", name, err)
	}
	return text, nil
}

// profileCapabilities returns the capabilities that select a profile's rules. That's the bounding set, unless an ordinary user merely inherits it
// from the agent. Docker's profile allows user namespaces with CAP_SYS_ADMIN, and making one doesn't need that capability.
func (m *merged) profileCapabilities(asked containerizer.Linux, has *capabilitySets) uint64 {
	if has == nil {
		return 0
	}
	if m.owner == nil || asked.Bounding != nil || m.Capabilities != nil {
		return has.Bounding
	}
	usual, _ := kernel.CapabilityBits(containerizer.DefaultCapabilities) // all of them are known
	return has.Bounding & (has.Effective | usual)
}

// profilePath returns the path of a profile, or nothing for the built-in one.
func profilePath(folder, name string) (string, error) {
	switch {
	case name == "":
		return "", nil
	case folder == "":
		return "", errors.New("this agent has no profiles: seccomp_config_dir is not set")
	case filepath.Base(name) != name || !filepath.IsLocal(name):
		return "", errors.New("the name must be that of a file in seccomp_config_dir")
	}
	return filepath.Join(folder, name), nil
}

// profileText returns the profile in a file, or the built-in one, for commands with these capabilities.
func profileText(path string, bounding uint64) (string, error) {
	profile, err := readProfile(path, bounding)
	if err != nil {
		return "", err
	}
	text, err := json.Marshal(profile)
	return string(text), err
}

func readProfile(path string, bounding uint64) (*specs.LinuxSeccomp, error) {
	spec := &specs.Spec{Process: &specs.Process{Capabilities: &specs.LinuxCapabilities{Bounding: kernel.CapabilityNames(bounding)}}}
	if path == "" {
		return seccomp.GetDefaultProfile(spec)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	profile, err := seccomp.LoadProfile(string(text), spec)
	if err == nil && profile == nil {
		err = errors.New("it has neither a defaultAction nor syscalls")
	}
	return profile, err
}

// CheckProfile returns an error if tasks can't use a profile. Without a name, that's the built-in one.
func CheckProfile(folder, name string) error {
	path, err := profilePath(folder, name)
	if err == nil {
		_, err = profileText(path, 0)
	}
	if err != nil {
		return fmt.Errorf("seccomp profile %q: %w", name, err)
	}
	return nil
}
