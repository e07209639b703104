//go:build linux

package mesh

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

func TestAgentAsksUntilTheLeaderKnowsItsTask(t *testing.T) { //nolint:paralleltest // newCluster calls t.Parallel
	a := newCluster(t, "10.64.0.0/12").machine(1)
	a.unreconciled.Store(3)
	a.start()
	_, err := a.Blocks(t.Context(), shop, 1)
	a.must(err)

	a.eventually(func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		blocks, err := a.Blocks(ctx, lease.Group{Principal: "bank"}, 1)
		if err == nil {
			t.Fatalf("the agent has got %v without a task", blocks)
		}
		if !strings.Contains(err.Error(), "only after they have launched such a task") {
			return err
		}
		return nil
	})
}

// vouch records which principals have tasks on the agent, as the leader does after each periodic check.
func (a *agent) vouch(launched string) {
	a.store.Put(document.Key{Owner: "cluster", Name: lease.LaunchedName(a.id)}, []byte(launched))
}

func TestWithdrawnBlocksAreCutOffUntilTheNextTask(t *testing.T) { //nolint:paralleltest // newCluster calls t.Parallel
	a, b, onA, onB := pair(newCluster(t, "10.64.0.0/12"))
	staying := b.container(lease.Group{Principal: "later"})
	b.awaitCall(staying, onA)

	b.vouch(`{"misses":{"/later":0,"/shop":2}}`)
	b.eventually(func() error { return unless(len(b.View().Own.Closing) == 1, "no group is closing") })
	b.must(b.call(onB, onA))
	_, err := b.Blocks(t.Context(), shop, 1)
	if own := b.View().Own; err != nil || len(own.Closing) > 0 {
		t.Errorf("a launch didn't wait until its block was open: %+v, %v", own, err)
	}

	b.vouch(`{"misses":{"/later":0}}`)
	b.eventually(func() error { return unless(b.call(onB, onA) != nil, "the other machine still accepts the address") })
	b.must(b.call(staying, onA))
	blocks, err := b.Blocks(t.Context(), shop, 1)
	if err != nil || len(blocks) != 1 || !blocks[0].Contains(onB) {
		t.Fatalf("got %v, %v; want the block of %s", blocks, err, onB)
	}
	a.awaitCall(onA, onB)
}

func TestPeersLearnAllAddressesOfAMachine(t *testing.T) { //nolint:paralleltest // newCluster calls t.Parallel
	a, b, _, _ := pair(newCluster(t, "10.64.0.0/12"))
	b.do(func() error { return addAddress("eth0", "198.51.100.7/24") })
	a.eventually(func() error {
		got := fmt.Sprint(a.View().Peers[b.id].Addresses)
		return unless(strings.Contains(got, "198.51.100.7"), "the peer has the addresses %s", got)
	})
}
