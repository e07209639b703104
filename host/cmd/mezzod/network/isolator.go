package network

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

// The network's programs, for masters and for agents.
const (
	HookProgram     = "hook-" + clusternet.Name
	IsolatorProgram = "isolator-" + clusternet.Name
)

// Lacks describes what a machine is missing for the network. Each field explains a problem, or is empty if there is none.
type Lacks struct {
	// NFTables says why nftables is unusable. Containers can't join the network without nftables, because it keeps teams apart.
	NFTables string `json:"nftables"`
	// WireGuard says why WireGuard is unusable. Without it, containers can only reach containers on the same machine.
	WireGuard string `json:"wireguard"`
}

// Probe finds out what this machine lacks. It needs root, and changes nothing. programs is the folder with Mezzo's
// programs. wireguardGo is the isolator's wireguard_go setting, which may be empty.
func Probe(ctx context.Context, programs, wireguardGo string) (lacks Lacks, _ error) {
	out, err := runIsolator(ctx, programs, "probe", wireguardGo)
	if err == nil {
		err = json.Unmarshal(out, &lacks)
	}
	if err != nil {
		return lacks, fmt.Errorf("check this machine for the network %s: %w", clusternet.Name, err)
	}
	return lacks, nil
}

// Remove removes the interfaces, routes and firewall rules that an agent's network has made. The agent and its tasks must have ended.
func Remove(ctx context.Context, programs, workDir string) error {
	data := filepath.Join(workDir, "plugins", IsolatorProgram)
	if _, err := os.Stat(data); err != nil {
		return nil //nolint:nilerr // the agent has never had the network
	}
	if _, err := runIsolator(ctx, programs, "remove", data); err != nil {
		return fmt.Errorf("remove the network %s from this machine: %w", clusternet.Name, err)
	}
	return nil
}

// runIsolator runs the isolator's binary, which is in the given folder. The folder defaults to that of the running executable.
func runIsolator(ctx context.Context, programs string, arguments ...string) ([]byte, error) {
	if self, err := os.Executable(); err == nil && programs == "" {
		programs = filepath.Dir(self)
	}
	var complaint bytes.Buffer
	cmd := exec.CommandContext(ctx, config.Program(programs, IsolatorProgram), arguments...)
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil && complaint.Len() > 0 {
		err = fmt.Errorf("%s (%w)", bytes.TrimSpace(complaint.Bytes()), err)
	}
	return out, err
}
