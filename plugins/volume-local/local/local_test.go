//go:build linux

package local

import (
	"log/slog"
	"os"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// Each user has at most one new volume in the shared queue. The rest wait behind it.
func TestUsersTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		v, err := New(t.Context(), sdk.Host{DataDir: t.TempDir(), Logger: slog.Default()}, Config{Size: new(sdk.Bytes(0))})
		if err != nil {
			t.Fatal(err)
		}
		made := make(chan error, 1)
		mount := func(name string) {
			_, err := v.Mount(t.Context(), volume.MountRequest{Volume: name, UID: uint32(os.Getuid()), GID: uint32(os.Getgid())})
			made <- err
		}
		other, _ := v.waiting.Take(t.Context(), strconv.Itoa(os.Getuid()+1), 1)
		defer other()
		mount("first")
		if err := <-made; err != nil {
			t.Fatal(err)
		}
		own, _ := v.waiting.Take(t.Context(), strconv.Itoa(os.Getuid()), 1)
		go mount("second")
		synctest.Wait()
		if len(made) > 0 {
			t.Error("a volume didn't wait for its user's turn")
		}
		own()
		if err := <-made; err != nil {
			t.Error(err)
		}
	})
}
