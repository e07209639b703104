//go:build linux

package launcher_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

func TestFailedLaunchesDontFloodTheLog(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for principal, times := range map[string]int{"mallory": 110, "shop": 1} {
		for i := range times {
			id := fmt.Sprint(principal, i)
			s := containerizer.Spec{ID: id, Principal: principal, Sandbox: filepath.Join(r.dir, id), Image: &containerizer.Image{Name: "none"}}
			if err := r.l.Launch(t.Context(), s); err != nil {
				t.Fatal(err)
			}
			next[containerizer.Failed](r)
			next[containerizer.Cleaned](r)
		}
	}
	r.close()
	for principal, want := range map[string]int{"mallory": 100, "shop": 1} {
		if n := strings.Count(r.log.String(), `did not start" container=`+principal); n != want {
			t.Errorf("%d lines were logged about %s, want %d", n, principal, want)
		}
	}
}
