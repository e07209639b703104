//go:build !linux

package launcher

import "github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"

// processUsage returns nothing: it needs Linux's /proc.
func processUsage([]int) (map[int]containerizer.Usage, error) { return nil, nil }
