//go:build linux

package csi

import (
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

func TestHashesOfOneUserTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		v, hashed := &Volumes{}, make(chan uint32, 2)
		done, _ := v.hashing.Take(t.Context(), "1", 1)
		for _, user := range []uint32{1, 2} {
			go func() {
				if _, err := v.hashSecrets(t.Context(), volume.MountRequest{UID: user, StageSecrets: map[string]string{"password": "x"}}, "salt"); err != nil {
					t.Error(err)
				}
				hashed <- user
			}()
		}
		synctest.Wait()
		if n, first := len(hashed), <-hashed; n != 1 || first != 2 {
			t.Errorf("%d hashes are done while user 1 is busy, want only that of user 2", n)
		}
		done()
		<-hashed
	})
}
