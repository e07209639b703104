//go:build linux

package disk

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// A changed limit survives the plugin, and what nested containers write counts against it.
func TestUpdateAndNesting(t *testing.T) {
	t.Parallel()
	before, after := newIsolator(t, Config{OverQuota: killTask}), newIsolator(t, Config{OverQuota: killTask})
	after.limits = before.limits
	specs := []isolator.Spec{specOf(t, t.TempDir(), 1), specOf(t, t.TempDir(), 0), specOf(t, t.TempDir(), 0)}
	var all []isolator.Container
	for n, s := range specs {
		if n > 0 {
			s.Container.Parent, s.Container.ID = all[n-1].ID, all[n-1].ID+".below"
		}
		plan, err := before.Prepare(t.Context(), s)
		if err != nil {
			t.Fatal(err)
		}
		s.Container.Handle = plan.Handle
		all = append(all, s.Container)
	}
	if err := before.Update(t.Context(), isolator.UpdateRequest{Container: all[0], Resources: specOf(t, "", 2).Resources}); err != nil {
		t.Fatal(err)
	}
	if _, err := after.Recover(t.Context(), isolator.RecoverRequest{Instance: "i", Containers: all}); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(specs[2].Sandbox+"/large", make([]byte, 3<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	if l, _ := receive(t, after.follow(t, all[0])); l.Limit != 2<<20 {
		t.Errorf("%+v", l)
	}
}

// What an ended container's sandbox has beyond its own resource counts against the root, also after a restart, until it's deleted.
func TestRemains(t *testing.T) {
	t.Parallel()
	before, after := newIsolator(t, Config{}), newIsolator(t, Config{})
	after.ended = before.ended
	root, _ := before.start(t, specOf(t, t.TempDir(), 1))
	child := specOf(t, t.TempDir(), 2)
	child.Container.ID, child.Container.Parent = "child", root.ID
	_, err1 := before.Prepare(t.Context(), child)
	err2 := before.Cleanup(t.Context(), isolator.CleanupRequest{Container: child.Container})
	_, err3 := after.Recover(t.Context(), isolator.RecoverRequest{Instance: "i", Containers: []isolator.Container{root}})
	if err := errors.Join(err1, err2, err3, os.WriteFile(child.Sandbox+"/large", make([]byte, 5<<20), 0o600)); err != nil {
		t.Fatal(err)
	}
	until(t, "the record is read", func() bool { return len(after.remainsOf(after.find(root.ID))) > 0 })
	for _, mb := range []uint64{3, 0} {
		used, err := after.measure(t.Context(), after.find(root.ID))
		if err := errors.Join(err, os.RemoveAll(child.Sandbox)); err != nil || used>>20 != mb {
			t.Errorf("%d bytes, want %d MB: %v", used, mb, err)
		}
	}
	if left, _ := after.ended.Except("i", nil); len(left) > 0 {
		t.Error("left:", left)
	}
}

// Launches wait for Recover, so it doesn't wait for the records of ended containers.
func TestRecoverReadsRemainsLater(t *testing.T) {
	t.Parallel()
	i := newIsolator(t, Config{})
	slow := filepath.Join(i.ended.Dir, "i", "slow")
	if err := errors.Join(os.MkdirAll(filepath.Dir(slow), 0o700), syscall.Mkfifo(slow, 0o600)); err != nil {
		t.Fatal(err)
	}
	recovered := make(chan error, 1)
	go func() {
		_, err := i.Recover(t.Context(), isolator.RecoverRequest{Instance: "i"})
		recovered <- err
	}()
	until(t, "Recover returns", func() bool { return len(recovered) > 0 })
	if err := errors.Join(<-recovered, os.WriteFile(slow, []byte(`{"root":"gone"}`), 0o600)); err != nil {
		t.Fatal(err)
	}
	until(t, "the record is deleted", func() bool {
		_, err := os.Stat(slow)
		return err != nil
	})
}

// A container is cleaned up even if its record can't be saved, as on a full disk. Its sandbox still counts.
func TestCleanupWithoutRecord(t *testing.T) {
	t.Parallel()
	i := newIsolator(t, Config{})
	root, _ := i.start(t, specOf(t, t.TempDir(), 1))
	child := specOf(t, t.TempDir(), 2)
	child.Container.ID, child.Container.Parent = "child", root.ID
	_, err := i.Prepare(t.Context(), child)
	if err := errors.Join(err, os.WriteFile(i.ended.Dir, nil, 0o600), i.Cleanup(t.Context(), isolator.CleanupRequest{Container: child.Container})); err != nil {
		t.Error(err)
	}
	if i.find("child") != nil || len(i.remainsOf(i.find(root.ID))) != 1 {
		t.Error("the container isn't among those that have ended")
	}
}

// A root without a limit can keep its ended containers from being forgotten. More roots don't give a tenant room for more of them.
func TestRemainsOfTenant(t *testing.T) {
	t.Parallel()
	i := newIsolator(t, Config{})
	prepare := func(principal, id, parent string) error {
		s := specOf(t, t.TempDir(), 0)
		s.Principal, s.Container.ID, s.Container.Parent = principal, id, parent
		_, err := i.Prepare(t.Context(), s)
		return err
	}
	const roots = 10
	for n := range roots {
		id := strconv.Itoa(n)
		if err := prepare("mallory", id, ""); err != nil {
			t.Fatal(err)
		}
		for ended := range maxRemainsPerTenant / roots {
			i.addRemains(i.find(id), strconv.Itoa(ended), remains{})
		}
	}
	if err := errors.Join(prepare("mallory", "new", ""), prepare("shop", "other", ""), prepare("shop", "other.child", "other")); err != nil {
		t.Fatal(err)
	}
	if err := prepare("mallory", "new.child", "new"); sdk.CodeOf(err) != sdk.ResourceExhausted {
		t.Errorf("got %v", err)
	}
}
