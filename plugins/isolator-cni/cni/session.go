//go:build linux

package cni

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containernetworking/cni/pkg/version"

	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
)

// session runs the CNI plugins of one connection. It implements invoke.Exec.
//
// A CNI plugin gets the result of the one before it. To undo its work, it needs the same again: the firewall plugin finds its rules by
// the container's address. libcni keeps results only when all plugins have succeeded, so the session keeps them in a file.
type session struct {
	*runner
	principal string
	container string
	file      string
}

const resultKey = "prevResult"

// ExecPlugin runs a CNI plugin.
func (s *session) ExecPlugin(ctx context.Context, path string, stdin []byte, env []string) ([]byte, error) {
	var config map[string]json.RawMessage
	if err := json.Unmarshal(stdin, &config); err != nil {
		return nil, fmt.Errorf("read its configuration: %w", err)
	}
	result, given := config[resultKey]
	switch {
	case given && slices.Contains(env, "CNI_COMMAND=ADD"):
		if err := s.keep(result); err != nil {
			return nil, fmt.Errorf("keep the result of the CNI plugin before it: %w", err)
		}
	case !given && slices.Contains(env, "CNI_COMMAND=DEL"):
		if kept := s.kept(stdin); kept != nil {
			config[resultKey] = kept
			var err error
			if stdin, err = json.Marshal(config); err != nil {
				return nil, err
			}
		}
	}
	run := func() ([]byte, error) { return s.run(ctx, s.principal, path, stdin, env) }
	if filepath.Base(path) == "firewall" && slices.Contains(env, "CNI_COMMAND=ADD") {
		return s.first.do(ctx, versionsIn(result), run)
	}
	if slices.Contains(env, "CNI_COMMAND=DEL") {
		return s.undo(ctx, filepath.Base(path), config, run)
	}
	if filepath.Base(path) == "portmap" && mapsUDP(config["runtimeConfig"]) {
		done, err := s.udp.Take(ctx, s.principal, 1)
		if err != nil {
			return nil, err
		}
		defer done()
	}
	return run()
}

// mapsUDP reports whether a CNI plugin's runtimeConfig maps a UDP port. For each such port, portmap reads the kernel's whole table of flows
// into memory. If a task has filled the table, that takes seconds and 80 MB or more, outside of the task's limits.
func mapsUDP(runtimeConfig json.RawMessage) bool {
	type mapping struct{ Protocol string }
	var config struct{ PortMappings []mapping }
	_ = json.Unmarshal(runtimeConfig, &config) // it's missing if there are no mappings
	return slices.ContainsFunc(config.PortMappings, func(m mapping) bool { return strings.EqualFold(m.Protocol, "udp") })
}

func (s *session) keep(result json.RawMessage) error {
	return atomicfile.WriteUnsynced(s.file, result)
}

// kept returns the last result, or nil if there is none or this version of the configuration doesn't have results at DEL.
func (s *session) kept(stdin []byte) json.RawMessage {
	written, err := (&version.ConfigDecoder{}).Decode(stdin)
	if err != nil {
		return nil
	}
	if ok, err := version.GreaterThanOrEqualTo(written, "0.4.0"); !ok || err != nil {
		return nil
	}
	b, err := os.ReadFile(s.file)
	if err != nil || !json.Valid(b) {
		return nil
	}
	return b
}
