package provider

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// A provider comes back as soon as it can save its state again, however long that took.
func TestProviderIsBackSoonAfterFullDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		s, err := r.m.loadStorage(&Subscription{Info: r.reported().Info, m: r.m})
		r.must(err)
		r.m.Close()
		r.open()
		// Each run reads the state, and then finds a file in place of its folder.
		folder := filepath.Join(r.dir, "providers", stateFolder)
		unblock := func() { r.must(os.Remove(folder)); r.must(s.save()) }
		full, runs := true, make(chan struct{})
		r.m.Disks = func(string) (Disks, error) {
			if runs <- struct{}{}; full {
				r.must(os.RemoveAll(folder))
				r.must(os.WriteFile(folder, nil, 0o600))
			}
			return r, nil
		}
		r.m.Start()
		for range 10 {
			<-runs
			synctest.Wait()
			unblock()
		}
		full = false
		go func() { <-runs }()
		time.Sleep(2 * time.Second)
		r.must(r.publish("other"))
	})
}
