package durable

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/agent"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// added store what later formats have added, and note it in want.
var added []func(t *testing.T, s *Store, want map[string]any)

func commitNow(t *testing.T, s *Store, op agent.Durable) {
	done := make(chan error)
	s.Apply(op, func(err error) { done <- err })
	recorded.Must(t, <-done)
}

func TestPromisedAgentDB(t *testing.T) {
	dir := t.TempDir()
	s, err := Open(dir)
	recorded.Must(t, err)
	want := map[string]any{"instance": s.Instance()}
	commitNow(t, s, recorded.Filled(agent.SaveAgent{}))
	for _, more := range added {
		more(t, s, want)
	}
	recorded.Must(t, s.Close())
	s, err = Open(dir)
	recorded.Must(t, err)
	want["agent"] = s.Agent()
	recorded.Must(t, s.Close())
	recorded.SaveJSON(t, "agent-db", want)
	recorded.SaveFolder(t, "agent-db", dir)
}
