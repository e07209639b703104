//go:build unix

package launcher

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// The built-in runtime must be able to tell an image's variables from the task's. Otherwise, an image could set MEZZO_DNS
// and choose how job names are resolved.
func TestBuiltInRuntimeGetsOnlyTheImagesVariables(t *testing.T) {
	t.Parallel()
	image := &isolator.Image{Env: []string{"MEZZO_DNS=team.mezzo KEY 192.0.2.1:5055"}, Labels: map[string]string{"large": "text"}}
	runtime := newIsolatorState(containerizer.IsolatorInstance{Name: "built-in"})
	runtime.builtIn = true
	c := &container{id: "c", spec: containerizer.Spec{Command: containerizer.Command{Value: "true"}}}

	r, err := new(Launcher).launchRequest(runtime, c, &merged{image: image})
	if err != nil {
		t.Fatal(err)
	}
	got := r.Spec.Image
	if got == nil || !slices.Equal(got.Env, image.Env) || got.Labels != nil {
		t.Errorf("the runtime gets the image %+v, want only the variables %q", got, image.Env)
	}
}
