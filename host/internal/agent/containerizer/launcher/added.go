package launcher

import (
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/docker"
)

// askedCapabilities returns what a task asks for, with docker.AddedLabel applied. A bounding set that only keeps default capabilities
// is no request for them, so they're left out where the site lacks them.
func (m *merged) askedCapabilities(site Privileges, s containerizer.Spec) containerizer.Linux {
	asked := s.Linux
	if asked.Bounding == nil || asked.Effective != nil {
		return asked
	}
	named := strings.Fields(s.Labels[docker.AddedLabel])
	added := slices.DeleteFunc(slices.Clone(asked.Bounding), func(c string) bool {
		return !slices.Contains(named, c) || !m.mayAdd(site, c)
	})
	asked.Bounding = slices.DeleteFunc(slices.Clone(asked.Bounding), func(c string) bool {
		lacking := site.Bounding != nil && !slices.Contains(site.Bounding, c)
		return lacking && slices.Contains(docker.DefaultCapabilities, c) && !slices.Contains(added, c)
	})
	if len(added) > 0 && (m.owner != nil || site.Effective != nil) { // otherwise, it's root, and has its whole bounding set
		given := slices.DeleteFunc(slices.Clone(site.Effective), func(c string) bool { return !slices.Contains(asked.Bounding, c) })
		asked.Effective = slices.Concat(added, given)
	}
	return asked
}

// mayAdd reports whether cap-add makes a capability effective. That needs a policy's decision about the capability, or about root on
// the machine if root has it anyway. Policies see the default capabilities in cap-add only for AsUser.
func (m *merged) mayAdd(site Privileges, capability string) bool {
	isDefault := slices.Contains(docker.DefaultCapabilities, capability)
	switch m.trust {
	case containerizer.InNamespace:
		return !isDefault && capability != docker.AuditWrite
	case containerizer.AsRoot:
		return !isDefault || site.Effective == nil
	}
	return true
}
