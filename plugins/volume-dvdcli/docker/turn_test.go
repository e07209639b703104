//go:build linux

package docker

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// heldClient reports each mount and unmount, and holds it until the test releases it.
type heldClient struct {
	folder string
	begun  chan string
	finish chan struct{}
}

func (heldClient) create(context.Context, record, map[string]string) error { return nil }

func (c heldClient) mount(ctx context.Context, v record, _ map[string]string) (string, error) {
	c.begun <- v.Name
	select {
	case <-c.finish:
		return c.folder, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

func (c heldClient) unmount(ctx context.Context, v record) error {
	_, err := c.mount(ctx, v, nil)
	return err
}

func withClient(t *testing.T, c heldClient) *Volumes {
	t.Helper()
	v, err := New(t.Context(), sdk.Host{DataDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)}, Config{Mode: "api"})
	if err != nil {
		t.Fatal(err)
	}
	v.client = c
	return v
}

// A driver gets one mount at a time, users take turns, and a mount that hangs holds up others only briefly.
func TestMountsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := heldClient{folder: t.TempDir(), begun: make(chan string, 10), finish: make(chan struct{})}
		v := withClient(t, c)
		var all sync.WaitGroup
		defer all.Wait()
		defer close(c.finish)
		for n, uid := range []uint32{1, 1, 1, 1, 2} {
			all.Go(func() {
				name := strconv.Itoa(n)
				if _, err := v.Mount(t.Context(), volume.MountRequest{Instance: "agent", Volume: name, Name: name, Driver: "d", UID: uid}); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		if len(c.begun) != 1 {
			t.Fatalf("the driver gets %d mounts at once", len(c.begun))
		}
		began := time.Now()
		if got := []string{<-c.begun, <-c.begun}; !slices.Equal(got, []string{"0", "4"}) || time.Since(began) != longestTurn {
			t.Errorf("after %s, the driver has got %v", time.Since(began), got)
		}
	})
}

// A task can't start while its volume is being unmounted. So an unmount must not wait behind all the unmounts of another user.
func TestUnmountsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := heldClient{folder: t.TempDir(), begun: make(chan string, 10), finish: make(chan struct{}, 1)}
		v := withClient(t, c)
		users := []uint32{1, 1, 1, 1, 2}
		for n, uid := range users {
			c.finish <- struct{}{}
			name := strconv.Itoa(n)
			if _, err := v.Mount(t.Context(), volume.MountRequest{Instance: "agent", Volume: name, Name: name, Driver: "d", UID: uid}); err != nil {
				t.Fatal(err)
			}
			<-c.begun
		}
		var all sync.WaitGroup
		defer all.Wait()
		defer close(c.finish)
		for n := range users {
			all.Go(func() {
				if err := v.Unmount(t.Context(), volume.UnmountRequest{Instance: "agent", Volume: strconv.Itoa(n)}); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		if got := []string{<-c.begun, <-c.begun}; !slices.Equal(got, []string{"0", "4"}) {
			t.Errorf("the driver first gets %v", got)
		}
	})
}

// A driver keeps mounting after its caller hangs up. If that ended the turn, a tenant could make calls overlap by killing its tasks.
func TestCanceledMountKeepsItsTurn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := heldClient{begun: make(chan string, 1)}
		v := withClient(t, c)
		ctx, cancel := context.WithCancel(t.Context())
		began := time.Now()
		time.AfterFunc(longestTurn/10, cancel)
		_, err := v.Mount(ctx, volume.MountRequest{Instance: "agent", Volume: "a", Name: "a", Driver: "d"})
		if err == nil || len(c.begun) != 1 || time.Since(began) != longestTurn {
			t.Errorf("after %s and %d calls, Mount returns %v", time.Since(began), len(c.begun), err)
		}
	})
}
