//go:build unix

package launcher

import (
	"os"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/persistent"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// forgetful is a store that keeps nothing.
type forgetful struct{}

func (forgetful) Put(string, []byte) error { return nil }
func (forgetful) Delete(string) error      { return nil }

// A destroyed executor keeps running while it waits to be killed. By then, a disk that it was about to get may have another owner.
func TestDestroyedContainerGetsNoVolumes(t *testing.T) {
	t.Parallel()
	r, err := resource.Parse(`[{"name":"disk","type":"SCALAR","scalar":{"value":10},"role":"db",
		"disk":{"persistence":{"id":"v"},"volume":{"mode":"RW","container_path":"v"}}}]`, "*")
	if err != nil {
		t.Fatal(err)
	}
	sandbox := t.TempDir()
	l := &Launcher{ctx: t.Context(), config: Config{Persistent: &persistent.Store{WorkDir: t.TempDir()}, Store: forgetful{}}}
	c := l.newContainer("c", record{Heritage: heritage{Sandbox: sandbox}})
	c.cancel(errDestroyed)
	err = l.updatePersistent(t.Context(), c, r)
	if found, _ := os.ReadDir(sandbox); len(found) > 0 || err != nil {
		t.Errorf("the sandbox has %v; error: %v", found, err)
	}
}
