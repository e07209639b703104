//go:build linux

package mesh

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
)

func TestAgentAsksUntilTheLeaderKnowsItsTask(t *testing.T) { //nolint:paralleltest // newCluster does it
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
