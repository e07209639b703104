//go:build linux

package launcher_test

import (
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"unsafe"
	"weak"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Nobody is charged for the secrets that a container refers to, so their values must not stay in memory while it exists.
func TestSecretsAreForgotten(t *testing.T) {
	t.Parallel()
	r, value := newRig(t, newFake("a")), make([]byte, 1<<20)
	kept := weak.Make(&value[0])
	err := r.l.Launch(t.Context(), containerizer.Spec{
		ID: "c", Sandbox: filepath.Join(r.dir, "c"), Command: containerizer.Command{Shell: true, Value: "exit 0"},
		LocalVolumes: []containerizer.LocalVolume{{Path: "secret", Secret: value}},
	})
	if err != nil {
		t.Fatal(err)
	}
	next[containerizer.Failed](r) // this launcher mounts nothing; it keeps the container until Destroy
	r.eventually("the secret is gone", func() bool {
		runtime.GC()
		return kept.Value() == nil
	})
}

// The same goes for the large parts of a task's description, once the task has ended.
func TestLargePartsAreForgotten(t *testing.T) {
	t.Parallel()
	r, text := newRig(t, newFake("a")), strings.Repeat("x", 1<<20)
	kept := weak.Make(unsafe.StringData(text))
	err := r.l.Launch(t.Context(), containerizer.Spec{
		ID: "c", Sandbox: "invalid", Labels: map[string]string{"a": text}, URIs: []containerizer.URI{{Value: text}}, Hostname: text,
		Networks: []isolator.Network{{Name: text}}, Linux: containerizer.Linux{SeccompProfile: text},
	})
	if err != nil {
		t.Fatal(err)
	}
	next[containerizer.Failed](r)
	r.eventually("the text is gone", func() bool {
		runtime.GC()
		return kept.Value() == nil
	})
}
