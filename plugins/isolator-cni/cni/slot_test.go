//go:build linux

package cni

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/sdk"
)

// A principal can keep only so many network namespaces of ended containers alive, even if the plugin restarts.
func TestLingeringNamespaces(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	var kept []*os.File
	release := func() {
		for _, file := range kept {
			_ = file.Close()
		}
	}
	defer release()
	runAndKeep := func(principal string) error {
		s := f.spec(fmt.Sprint("linger", len(kept)), noNetwork)
		s.Principal = principal
		defer f.cleanup(s)
		if _, err := f.i.Prepare(t.Context(), s); err != nil {
			return err
		}
		file, err := os.Open(netns.Path(s.Container))
		kept = append(kept, file)
		return err
	}
	for range netns.MaxLingering + 1 {
		if err := runAndKeep("mallory"); err != nil {
			t.Fatalf("with %d namespaces: %v", len(kept), err)
		}
	}
	f.restart()
	if err := runAndKeep("mallory"); sdk.CodeOf(err) != sdk.FailedPrecondition || !strings.Contains(err.Error(), "still have network namespaces") {
		t.Fatalf("with %d namespaces: got %v, want a refusal", len(kept), err)
	}
	if err := runAndKeep("shop"); err != nil {
		t.Errorf("another principal: %v", err)
	}
	release()
	for deadline := time.Now().Add(time.Minute); runAndKeep("mallory") != nil; time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the principal is still refused after its namespaces were closed")
		}
	}
}

// A task can't open another container's namespace, which would count against that container's principal.
func TestTasksCannotOpenNamespaces(t *testing.T) {
	t.Parallel()
	if err := errors.Join(os.MkdirAll(netns.Dir, 0o755), os.Chmod(netns.Dir, 0o755)); err != nil { // as ip-netns(8) makes it
		t.Fatal(err)
	}
	f := newFixture(t)
	s := f.spec("victim", noNetwork)
	defer f.cleanup(s)
	f.prepare(s)
	task := exec.CommandContext(t.Context(), "sh", "-c", `exec 3<"$0"`, netns.Path(s.Container))
	task.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	task.Dir, task.Env = "/", []string{"LC_ALL=C"}
	if out, err := task.CombinedOutput(); !strings.Contains(string(out), "Permission denied") {
		t.Errorf("open the namespace as nobody: %v: %q", err, out)
	}
}
