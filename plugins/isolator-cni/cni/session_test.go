//go:build linux

package cni

import (
	"context"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"
)

// A principal maps UDP ports for one container at a time. Other runs of portmap don't wait for that, once they have a slot.
func TestUDPMappingsTakeTurns(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.plugin("portmap", `[ -z "$BEGUN" ] || { touch "$BEGUN"; exec sleep 600; }`)
	run := func(ctx context.Context, principal, protocol string, env ...string) error {
		s := &session{f.i.runner, principal, "", f.path("result")}
		config := fmt.Appendf(nil, `{"runtimeConfig": {"portMappings": [{"protocol": "tcp"}, {"protocol": %q}]}}`, protocol)
		_, err := s.ExecPlugin(ctx, f.path("plugins", "portmap"), config, append(env, "CNI_COMMAND=ADD"))
		return err
	}
	var first sync.WaitGroup
	defer first.Wait()
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	first.Go(func() { _ = run(ctx, "mallory", "udp", "BEGUN="+f.path("begun")) })
	for _, err := os.Stat(f.path("begun")); err != nil && ctx.Err() == nil; _, err = os.Stat(f.path("begun")) {
		time.Sleep(time.Millisecond)
	}
	for principal, protocol := range map[string]string{"shop": "udp", "mallory": "tcp"} {
		if err := run(ctx, principal, protocol); err != nil {
			t.Errorf("%s of %s: %v", protocol, principal, err)
		}
	}
	brief, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
	defer cancel()
	if run(brief, "mallory", "UDP") == nil {
		t.Error("the principal's second run didn't wait")
	}
}
