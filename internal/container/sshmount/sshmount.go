// Package sshmount is how mezzo-sshd gets into a container: a task asks for the program with a variable, and the runtime mounts the
// agent's own copy. So the program fits the agent's architecture, whatever the image and the client are. The package imports only the SDK.
package sshmount

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

const (
	// Variable asks for the program if it's "true". A label wouldn't do, because the agent sends none to its built-in runtime.
	Variable = "MEZZO_SSH_SERVER"
	// File is the program's name in the task's sandbox.
	File = ".mezzo-sshd"
)

// Add adds the program's mount to a request that asks for it. programs is the folder with Mezzo's programs. If mezzo-sshd isn't installed
// there, the task runs without it.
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
