//go:build linux

package launcher_test

import (
	"context"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"unsafe"
	"weak"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/secret"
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

// slowSecrets counts its calls, and answers them when the test ends.
type slowSecrets struct {
	calls atomic.Int64
	end   <-chan struct{}
}

func (s *slowSecrets) Resolve(context.Context, secret.ResolveRequest) ([]byte, error) {
	s.calls.Add(1)
	<-s.end
	return nil, nil
}

// A launch keeps its secrets and its image's configuration in memory for as long as it waits, so a principal gets only a few.
func TestFewLargeLaunches(t *testing.T) {
	t.Parallel()
	r, slow := newRig(t), &slowSecrets{end: t.Context().Done()}
	r.secrets = slow
	r.restart()
	launch := func(id, principal string) {
		err := r.l.Launch(t.Context(), containerizer.Spec{ID: id, Principal: principal, Sandbox: filepath.Join(r.dir, id), Command: containerizer.Command{
			Value: "true", Environment: []containerizer.Variable{{Name: "S", Reference: &containerizer.SecretReference{Name: "s"}}},
		}})
		if err != nil {
			t.Fatal(err)
		}
	}
	var ids []string
	for i := range 40 {
		ids = append(ids, strconv.Itoa(i))
		launch(ids[i], "mallory")
	}
	launch("other", "shop")
	r.eventually("32 launches of one principal and that of the other go on, and 8 wait", func() bool {
		all, _ := r.l.Status(t.Context(), ids)
		waiting := 0
		for _, s := range all {
			if s.Message == "the principal's other launches" {
				waiting++
			}
		}
		return waiting == 8 && slow.calls.Load() == 33
	})
}
