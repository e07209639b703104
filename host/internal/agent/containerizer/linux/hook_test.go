//go:build linux && !cgroups2

package linux_test

import (
	"encoding/json"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// TestHooksGetState checks that hooks get the container's state on standard input and find its bundle, as the OCI runtime
// specification says, and that nothing is left of the bundle.
func TestHooksGetState(t *testing.T) {
	t.Parallel()
	r, a, _, _ := withIsolators(t)
	spec := r.shell("state", "true")
	hook := func(when isolator.HookType) isolator.Hook {
		script := `read -r state; echo "$state"; b=${state##*'"bundle":"'}; cat "${b%%'"'*}/config.json"; echo`
		return isolator.Hook{Type: when, Path: "/bin/sh", Args: []string{"sh", "-c", script}}
	}
	// The last one doesn't read its input.
	a.plan = isolator.Plan{Hooks: []isolator.Hook{
		hook(isolator.StartContainer), hook(isolator.CreateContainer), {Type: isolator.StartContainer, Path: "/bin/true", Args: []string{"true"}},
	}}
	status, stdout, stderr := r.runToEnd(spec)
	r.c.Destroy(t.Context(), "state")
	decoder := json.NewDecoder(strings.NewReader(stdout))
	for _, want := range []specs.ContainerState{specs.StateCreating, specs.StateCreated} {
		var state specs.State
		var bundle specs.Spec
		if err := errors.Join(decoder.Decode(&state), decoder.Decode(&bundle)); err != nil {
			t.Fatalf("%v: status %d, stdout %q, stderr %q", err, status, stdout, stderr)
		}
		if state.Version != specs.Version || state.ID != "state" || state.Status != want || state.Pid != 1 {
			t.Errorf("got the state %+v, want %s", state, want)
		}
		if bundle.Root == nil || bundle.Root.Path != "/" {
			t.Errorf("got the bundle %+v", bundle)
		}
		until(t, "the bundle is removed", func() bool {
			_, err := os.Stat(state.Bundle)
			return errors.Is(err, os.ErrNotExist)
		})
	}
}

// The command of a nested container adopts orphans. It must not take one of them for the hook that it waits for.
func TestHookAmongOrphans(t *testing.T) {
	t.Parallel()
	r := withNames(t)
	r.launch(r.group("group"))
	hook := func(script string) isolator.Hook {
		return isolator.Hook{Type: isolator.StartContainer, Path: "/bin/sh", Args: []string{"sh", "-c", script}}
	}
	r.config.Isolators[0].Isolator.(byName).plan = isolator.Plan{Hooks: []isolator.Hook{
		hook("(until test -e turn; do :; done; exit 3) & echo $! >orphan"),
		hook(`read -r pid <orphan; : >turn; while read -r _ _ state _ </proc/$pid/stat && test $state != Z; do :; done`),
	}}
	if got := r.exec(r.nested("group", "image", "echo ran")); got != "ran\n" {
		t.Errorf("got %q", got)
	}
}
