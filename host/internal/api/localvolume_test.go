package api_test

import "github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"

// LocalVolumes implements agentapi.Agent.
func (m *machine) LocalVolumes() containerizer.ManagedVolumes { return nil }
