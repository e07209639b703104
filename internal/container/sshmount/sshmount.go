// Package sshmount mounts mezzo-sshd into a container if the task asks for it with an environment variable. The program comes from
// the agent's machine, not from the image or the client, so it always has the right architecture. The package imports only the SDK.
package sshmount

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

const (
	// Variable, if "true", asks for mezzo-sshd. A label wouldn't work, because the agent sends no labels to its built-in runtime.
	Variable = "MEZZO_SSH_SERVER"
	// File is the program's name in the task's sandbox.
	File = ".mezzo-sshd"
)

// Add adds a mount of mezzo-sshd to a request that asks for it. The programs argument is the folder where Mezzo's
// programs are installed. If mezzo-sshd isn't there, the task runs without it.
func Add(r *isolator.LaunchRequest, programs string) {
	if r.Command == nil || !slices.Contains(r.Command.Env, Variable+"=true") {
		return
	}
	source := filepath.Join(programs, "mezzo-sshd")
	if _, err := os.Stat(source); err != nil {
		return
	}
	sandbox := r.Spec.Sandbox
	if len(r.Plan.RootFS) > 0 {
		sandbox = r.Confinement.SandboxAt
	}
	m := isolator.Mount{Destination: filepath.Join(sandbox, File), Type: "bind", Source: source, Options: []string{"ro", "nosuid", "nodev"}}
	r.Plan.Mounts = append(slices.Clip(r.Plan.Mounts), m)
}
