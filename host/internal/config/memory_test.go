package config

import "testing"

func TestQuotasFollowMemory(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ usable, master, agent int64 }{{0, 64, 48}, {128, 64, 48}, {8 << 10, 2048, 48}, {64 << 10, 16 << 10, 256}} {
		if master, agent := masterQuota(tt.usable<<20)>>20, agentQuota(tt.usable<<20)>>20; master != tt.master || agent != tt.agent {
			t.Errorf("with %d MiB: %d MiB on a master and %d on an agent, want %d and %d", tt.usable, master, agent, tt.master, tt.agent)
		}
	}
}
