//go:build unix && !linux

package main

import "github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"

// isolate does nothing: this system has no namespaces.
func isolate(*fetcher.Job) error { return nil }

// limitMemory does nothing: macOS doesn't enforce such limits.
func limitMemory(uint64, bool) error { return nil }
