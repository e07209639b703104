//go:build !linux

package main

import "github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"

// enterView returns unrestricted access: on this system, tasks don't have their own network.
func enterView(*fetcher.Job) (fetcher.Access, error) { return fetcher.Machine{}, nil }
