//go:build linux

package state

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// Frameworks find the variables that they stored with earlier releases, and can replace them.
func TestPromisedVariables(t *testing.T) {
	t.Parallel()
	if recorded.Recording() {
		dir := t.TempDir()
		s, err := OpenLevelDB(dir)
		recorded.Must(t, err)
		_, err = s.Store(t.Context(), &Variable{Name: "name", Value: []byte("value"), version: newVersion()})
		s.Close()
		recorded.Must(t, err)
		recorded.SaveFolder(t, "libmesos-state", dir)
		return
	}
	recorded.Each(t, "libmesos-state.tar.gz", func(t *testing.T, d recorded.Data) {
		s, err := OpenLevelDB(d.Unpack(t, t.TempDir()))
		recorded.Must(t, err)
		defer s.Close()
		names, err := s.Names(t.Context())
		recorded.Must(t, err)
		v, err := s.Fetch(t.Context(), "name")
		if recorded.Must(t, err); !slices.Equal(names, []string{"name"}) || string(v.Value) != "value" {
			t.Fatalf("the names are %q, and the value is %q", names, v.Value)
		}
		if next, err := s.Store(t.Context(), v); next == nil {
			t.Errorf("the variable can't be replaced: %v", err)
		}
	})
}
