//go:build unix

package plugin

import (
	"strings"
	"testing"
	"time"
)

// A plugin doesn't need more of go-plugin than its first line of output. These serve neither health checks nor
// Shutdown, and do no TLS.
func TestBare(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"bare", "certified"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			s := spec(t, "authorizer", mode)
			s.Plain = true
			p := f.start(s)
			if revision, err := authorize(t.Context(), p, "alice"); err != nil || revision != "1" {
				t.Errorf("authorize: got revision %q, %v, want 1", revision, err)
			}
			i, _ := p.running()
			if err := i.healthy(t.Context(), 10*time.Second); err != nil {
				t.Errorf("health check failed: %v", err)
			}
			began := time.Now()
			f.Stop()
			if took := time.Since(began); took >= f.options.StopTimeout {
				t.Errorf("stopping took %v; want SIGTERM without a wait, since the plugin has no Shutdown", took)
			}
		})
	}
}

// If a plugin does no TLS and isn't configured for that, the error says what to do.
func TestNoTLS(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	s := spec(t, "authorizer", "bare")
	err := f.Start(t.Context(), []Spec{s}, Strict)
	if err == nil || !strings.Contains(err.Error(), `set tls = "off" in its block`) || !strings.Contains(err.Error(), s.Binary) {
		t.Errorf("got %v", err)
	}
}
