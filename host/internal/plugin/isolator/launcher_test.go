//go:build unix

package isolator

import (
	"errors"
	"strings"
	"testing"

	contract "github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func TestFacts(t *testing.T) {
	t.Parallel()
	if f, err := start(t, "good").Facts(t.Context()); err != nil || f.Launches || !f.Resources.IsEmpty() {
		t.Errorf("isolator: got %+v, %v, want no launcher and no resources", f, err)
	}
	if f, err := start(t, "earlywait").Facts(t.Context()); err != nil || !f.Launches || f.Resources.String() != "widgets:4" {
		t.Errorf("launcher: got %+v, %v, want a launcher with widgets:4", f, err)
	}
	f := start(t, "nonsense")
	if _, err := f.Facts(t.Context()); err == nil || !strings.Contains(err.Error(), `isolator "test": the plugin breaks its contract: what it contributes`) {
		t.Errorf("reserved resources: got error %v", err)
	}
	if n := f.plugin.Status().Bugs; n != 1 {
		t.Errorf("got %d bugs, want 1", n)
	}
}

// A new process that judge rejects isn't used.
func TestHold(t *testing.T) {
	t.Parallel()
	f, ctx := start(t, "earlywait"), t.Context()
	if err := f.Hold(ctx, func(Facts) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if _, err := f.Recover(ctx, contract.RecoverRequest{Instance: "agent-1"}); err != nil {
		t.Fatal(err)
	}
	before := f.plugin.Status().PID
	if err := f.Hold(ctx, func(Facts) error { return errors.New("it has changed") }); err == nil {
		t.Error("Hold didn't return the error about the current process")
	}
	if err := f.host.Reload(ctx, f.spec); err == nil || !strings.Contains(err.Error(), "it has changed") {
		t.Errorf("Reload: got error %v, want the one from judge", err)
	}
	if now := f.plugin.Status().PID; now != before {
		t.Errorf("got process %d after a failed reload, want %d", now, before)
	}
	if err := f.Hold(ctx, func(x Facts) error {
		if x.Resources.String() != "widgets:4" || !x.Launches {
			return errors.New("the facts are wrong")
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	f.restart()
}

func TestWrongPid(t *testing.T) {
	t.Parallel()
	f, ctx := start(t, "wrongpid"), t.Context()
	if _, err := f.Recover(ctx, contract.RecoverRequest{Instance: "agent-1"}); err != nil {
		t.Fatal(err)
	}
	if _, err := f.Launch(ctx, contract.LaunchRequest{Spec: contract.Spec{Container: container("c1")}}); err == nil || !strings.Contains(err.Error(), "breaks its contract") {
		t.Errorf("Launch: got error %v, want a broken contract", err)
	}
	if n := f.plugin.Status().Bugs; n != 1 {
		t.Errorf("got %d bugs, want 1", n)
	}
}

// TestLauncherCalls makes every call of a launcher.
func TestLauncherCalls(t *testing.T) {
	t.Parallel()
	f, ctx := start(t, "earlywait"), t.Context()
	if _, err := f.Recover(ctx, contract.RecoverRequest{Instance: "agent-1"}); err != nil {
		t.Fatal(err)
	}
	c := container("c1")
	pid, err := f.Launch(ctx, contract.LaunchRequest{Spec: contract.Spec{Container: c}})
	if err != nil || pid <= 1 {
		t.Fatalf("Launch: got pid %d, %v", pid, err)
	}
	if again, err := f.Launch(ctx, contract.LaunchRequest{Spec: contract.Spec{Container: c}}); err != nil || again != pid {
		t.Errorf("second Launch: got pid %d, %v, want %d", again, err, pid)
	}
	if err := f.Start(ctx, contract.StartRequest{Container: c}); err != nil {
		t.Error(err)
	}
	if err := f.Signal(ctx, contract.SignalRequest{Container: c, Signal: 15}); err != nil {
		t.Error(err)
	}
	if s, err := f.Wait(ctx, contract.WaitRequest{Container: c}); err != nil || !s.Known {
		t.Errorf("Wait: got %+v, %v, want a known status", s, err)
	}
	if err := f.Cleanup(ctx, contract.CleanupRequest{Container: c}); err != nil {
		t.Error(err)
	}
}

func TestCheckContributed(t *testing.T) {
	t.Parallel()
	if err := checkContributed(mustParse(t, "gpus:4;slots:[1-3];names:{a,b}", "*")); err != nil {
		t.Error(err)
	}
	allocated := mustParse(t, "gpus:4", "*").Allocate("ops")
	shared := `[{"name":"disk","type":"SCALAR","scalar":{"value":5},"disk":{"persistence":{"id":"x"},"volume":{"container_path":"p","mode":"RW"}}}]`
	for name, bad := range map[string]resource.Resources{
		"reserved": mustParse(t, "gpus(ops):4", "*"), "allocated": allocated, "long": mustParse(t, strings.Repeat("x", 5000)+":1", "*"),
		"volume":    mustParse(t, shared, "ops"),
		"revocable": mustParse(t, `[{"name":"cpus","type":"SCALAR","scalar":{"value":5},"revocable":{}}]`, "*"),
	} {
		if checkContributed(bad) == nil {
			t.Errorf("%s: %.100s was accepted", name, bad)
		}
	}
}

func mustParse(t *testing.T, text, role string) resource.Resources {
	t.Helper()
	r, err := resource.Parse(text, role)
	if err != nil {
		t.Fatal(err)
	}
	return r
}
