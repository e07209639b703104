package launcher

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/docker"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// seccomp returns the command's seccomp profile as JSON, or "" if it has none.
func (m *merged) seccomp(site Privileges, asked containerizer.Linux, has *capabilitySets) (string, error) {
	name := cmp.Or(asked.SeccompProfile, site.SeccompProfile)
	builtIn := len(m.RootFS) > 0 || site.SeccompWithoutImage && m.owner != nil
	if asked.Unconfined || name == "" && (!builtIn || asked.Privileged) {
		return "", nil
	}
	return profileText(site.SeccompDir, name, m.profileCapabilities(asked, has))
}

// profileCapabilities returns the capabilities that decide which rules of a seccomp profile apply. Normally, that's the bounding
// set. But a non-root user may inherit the agent's bounding set, which includes CAP_SYS_ADMIN. Docker's profile would then let
// that user create user namespaces without holding the capability. So in that case, profileCapabilities returns a smaller set.
func (m *merged) profileCapabilities(asked containerizer.Linux, has *capabilitySets) uint64 {
	if has == nil {
		return 0
	}
	if m.owner == nil || asked.Bounding != nil || m.Capabilities != nil {
		return has.Bounding
	}
	usual, _ := kernel.CapabilityBits(docker.DefaultCapabilities) // can't fail: Docker's default names are all valid
	return has.Bounding & (has.Effective | usual)
}

// profileText returns a seccomp profile as JSON, with the rules for the given bounding set. An empty name means the built-in profile.
func profileText(folder, name string, bounding uint64) (string, error) {
	profile, err := readProfile(folder, name, bounding)
	if err != nil {
		return "", fmt.Errorf("seccomp profile %q: %w", name, err)
	}
	text, err := json.Marshal(profile)
	return string(text), err
}

func readProfile(folder, name string, bounding uint64) (*specs.LinuxSeccomp, error) {
	spec := &specs.Spec{Process: &specs.Process{Capabilities: &specs.LinuxCapabilities{Bounding: kernel.CapabilityNames(bounding)}}}
	switch {
	case name == "":
		return seccomp.GetDefaultProfile(spec)
	case folder == "":
		return nil, errors.New("this agent has no profiles: seccomp_config_dir is not set")
	case filepath.Base(name) != name || !filepath.IsLocal(name):
		return nil, errors.New("the name must be that of a file in seccomp_config_dir")
	}
	text, err := textfile.Read(filepath.Join(folder, name))
	if err != nil {
		return nil, err
	}
	profile, err := seccomp.LoadProfile(string(text), spec)
	if err == nil && profile == nil {
		err = errors.New("it has neither a defaultAction nor syscalls")
	}
	return profile, err
}

// CheckProfile returns an error if tasks can't use a profile. An empty name means the built-in profile.
func CheckProfile(folder, name string) error {
	_, err := profileText(folder, name, 0)
	return err
}
