package agent

import (
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// reference returns where a secret is in a store, or nil if it comes with its value.
func reference(s *mesos.Secret) *containerizer.SecretReference {
	if s.GetType() != mesos.Secret_REFERENCE {
		return nil
	}
	return &containerizer.SecretReference{Name: s.GetReference().GetName(), Key: s.GetReference().GetKey()}
}

// references returns those of some secrets by their names, or nil if all come with their values.
func references(all map[string]*mesos.Secret) map[string]*containerizer.SecretReference {
	out := map[string]*containerizer.SecretReference{}
	for name, s := range all {
		if r := reference(s); r != nil {
			out[name] = r
		}
	}
	if len(out) == 0 {
		return nil
	}
	return out
}
