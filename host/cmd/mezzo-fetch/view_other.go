//go:build !linux

package main

import (
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher/download"
)

// enterView returns unrestricted access: on this system, tasks don't have their own network.
func enterView(*fetcher.Job) (download.Access, error) { return download.Machine{}, nil }
