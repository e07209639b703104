package sshmount

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

func TestMountNeedsTheVariableAndTheProgram(t *testing.T) {
	installed := t.TempDir()
	if err := os.WriteFile(filepath.Join(installed, "mezzo-sshd"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, value, programs, want string
		root                        []isolator.Mount
	}{
		{name: "no variable", programs: installed},
		{name: "no program", value: "true", programs: t.TempDir()},
		{name: "no image", value: "true", programs: installed, want: "/machine/.mezzo-sshd"},
		{name: "image", value: "true", programs: installed, root: []isolator.Mount{{}}, want: "/image/.mezzo-sshd"},
	} {
		var r isolator.LaunchRequest
		r.Command, r.Spec.Sandbox = &isolator.Command{Env: []string{Variable + "=" + c.value}}, "/machine"
		r.Plan.RootFS, r.Confinement.SandboxAt = c.root, "/image"
		Add(&r, c.programs)
		got := ""
		for _, m := range r.Plan.Mounts {
			if got = filepath.ToSlash(m.Destination); !slices.Contains(m.Options, "ro") {
				t.Errorf("%s: the task can change the agent's program", c.name)
			}
		}
		if got != c.want {
			t.Errorf("%s: the mount is at %q, want %q", c.name, got, c.want)
		}
	}
}
