//go:build linux

package flow

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Callers that arrive during a sweep all share the next sweep. That sweep covers a caller's ports even if the caller stops waiting.
func TestSweepsAreShared(t *testing.T) {
	t.Parallel()
	began, finish := make(chan struct{}, 10), make(chan struct{})
	var passes [][]uint64
	s := Sweeper{Pass: func(match func(uint64, netip.Addr) bool) error {
		began <- struct{}{}
		<-finish
		passes = append(passes, slices.DeleteFunc([]uint64{1, 2, 3, 4, 5}, func(port uint64) bool { return !match(port, netip.Addr{}) }))
		return nil
	}}
	flows := func(first, last uint64) []Set {
		return []Set{{resource.Ranges{{Begin: first, End: last}}, func(netip.Addr) bool { return true }}}
	}
	s.join("web", flows(1, 1))
	<-began
	ended, stop := context.WithCancel(t.Context())
	stop()
	if s.Delete(ended, "web", flows(2, 2)) == nil {
		t.Error("delete succeeded before its pass")
	}
	last := s.join("web", flows(3, 4))
	close(finish)
	<-last.done
	if got, want := fmt.Sprint(passes), "[[1] [2 3 4]]"; got != want {
		t.Errorf("the passes deleted the flows to ports %s, want %s", got, want)
	}
}

func TestPrincipalsDontWaitForOthersSweeps(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		began := make(chan struct{}, 3)
		s := Sweeper{Pass: func(func(uint64, netip.Addr) bool) error {
			began <- struct{}{}
			<-t.Context().Done()
			return nil
		}}
		for _, principal := range []string{"slow", "slow", "other"} {
			s.join(principal, nil)
			synctest.Wait()
		}
		if len(began) != 2 {
			t.Errorf("%d passes are running, want one for each principal", len(began))
		}
	})
}
