//go:build linux

package gpu

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// breakable is a driver whose checks fail once err is set.
type breakable struct {
	Driver

	err atomic.Pointer[error]
}

func (b *breakable) Check(uuid string) (isolator.GPUUsage, error) {
	usage, err := b.Driver.Check(uuid)
	if broken := b.err.Load(); broken != nil {
		err = *broken
	}
	return usage, err
}

func TestWatchEndsTheTasksOfAFailedGPU(t *testing.T) {
	t.Parallel()
	const reported = gpupart.GPUFailed + "a: GPU is lost"
	lost, whole := FailedError{errors.New("GPU is lost")}, taskOf("ml", "task", "gpus:1", nil)
	for name, c := range map[string]struct {
		tasks []isolator.Spec // the last one is watched
		err   error
		// exits is set if the task ends by itself before the next regular check.
		exits bool
		want  string
	}{
		"lost":                {[]isolator.Spec{whole}, lost, false, reported},
		"lost, after a crash": {[]isolator.Spec{whole}, lost, true, reported},
		"a part":              {[]isolator.Spec{holderTask(), partTask("task", "0.5")}, lost, false, reported},
		"a task without GPUs": {[]isolator.Spec{taskOf("ml", "task", "cpus:1", nil)}, lost, false, ""},
		"an upgraded driver":  {[]isolator.Spec{whole}, errors.New("reboot the machine"), false, ""},
		"an ordinary end":     {[]isolator.Spec{whole}, nil, true, ""},
		"the end of a part":   {[]isolator.Spec{holderTask(), partTask("task", "0.5")}, nil, true, ""},
	} {
		t.Run(name, func(t *testing.T) {
			onMachine(t, "a", func(t *testing.T, m *machine) {
				driver := &breakable{Driver: m.fakeDriver}
				var err error
				if m.Isolator, err = New(t.Context(), host(t), Config{}, driver); err != nil {
					t.Fatal(err)
				}
				for _, s := range c.tasks {
					m.launch(s)
				}
				got := make(chan string, 1)
				go func() { got <- m.limitation("task") }()
				time.Sleep(checkInterval / 10)
				driver.err.Store(&c.err)
				if c.exits {
					m.cleanUp("task")
					synctest.Wait()
					if len(got) == 0 {
						t.Error("Watch goes on after the clean-up, so it delays the task's last status")
					}
				}
				if message := <-got; message != c.want {
					t.Errorf("got the limitation %q, want %q", message, c.want)
				}
			})
		})
	}
}
