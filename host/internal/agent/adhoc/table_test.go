package adhoc

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

type mapStore struct {
	containerizer.Store

	records map[string][]byte
}

func (s mapStore) Put(id string, data []byte) error {
	s.records[id] = data
	return nil
}

// Decoding the resources of ended containers could delay an agent's restart by a second, so they aren't recorded.
func TestOnlyRunningContainersRecoverResources(t *testing.T) {
	t.Parallel()
	ports, err := resource.Parse("ports:[1-2,4-5]", "*")
	if err != nil {
		t.Fatal(err)
	}
	store := mapStore{records: map[string][]byte{}}
	table, _ := Recover(t.Context(), Config{Store: store}, nil, nil)
	for _, name := range []string{"running", "ended"} {
		c := &Container{Name: name, ID: idPrefix + name, Sandbox: name, Resources: ports, Life: newLife()}
		if name == "ended" {
			c.advance(containerizer.Exited{})
		}
		if err := table.save(c); err != nil {
			t.Fatal(err)
		}
	}
	table, _ = Recover(t.Context(), Config{Store: store}, store.records, []containerizer.Recovered{{ID: idPrefix + "running", State: containerizer.Running}})
	if running, ended := table.Get("running").Resources, table.Get("ended").Resources; !running.Equal(ports) || !ended.IsEmpty() {
		t.Errorf("the running container has %q, and the ended one %q", running, ended)
	}
}

// The store keeps records in memory. A principal can have a thousand of them, each with a name of 7 KB.
func TestRecordDoesntEscapeHTML(t *testing.T) {
	t.Parallel()
	store := mapStore{records: map[string][]byte{}}
	table, _ := Recover(t.Context(), Config{Store: store}, nil, nil)
	c := &Container{Name: strings.Repeat("<&>", 2500), ID: idPrefix, Sandbox: "s", Life: newLife()}
	if err := table.save(c); err != nil || len(store.records[c.ID]) > 8000 {
		t.Errorf("the record has %d bytes, and the error is %v", len(store.records[c.ID]), err)
	}
}

// oneBudget has the bytes that are left for all principals.
type oneBudget struct{ left int }

func (b *oneBudget) Charge(_ string, bytes int) { b.left -= bytes }

func (b *oneBudget) Claim(_ string, bytes int) bool {
	if bytes > b.left {
		return false
	}
	b.left -= bytes
	return true
}

// Long names count toward their owner's memory until the containers are removed, also after a restart.
func TestLongNamesAreCharged(t *testing.T) {
	t.Parallel()
	const room = 30_000
	budget := &oneBudget{left: room}
	config := Config{Store: mapStore{records: map[string][]byte{}}, Budget: budget}
	table, _ := Recover(t.Context(), config, nil, nil)
	add := func(name, sandbox string) error {
		return table.makeRoom(&Container{Name: name, ID: idPrefix + name, Sandbox: sandbox, Life: newLife()}, &Launch{})
	}
	long := strings.Repeat("x.", 3500)
	if err := errors.Join(add(long+"a", ""), add("task.ordinary", "s")); err != nil {
		t.Fatal(err)
	}
	if err := add(long+"b", "s"); !errors.Is(err, containerizer.ErrNoMemory) {
		t.Errorf("a second long name: %v", err)
	}
	left := budget.left
	if err := table.erase(table.Get(long + "a")); err != nil || budget.left != room {
		t.Errorf("after the removal, %d of %d bytes are left, and the error is %v", budget.left, room, err)
	}
	record := fmt.Appendf(nil, `{"name":%q,"sandbox":"s","end":{}}`, long+"a")
	if table, _ = Recover(t.Context(), config, map[string][]byte{idPrefix: record}, nil); budget.left != left {
		t.Errorf("after a restart, %d bytes are left, want %d", budget.left, left)
	}
	budget.left = -1
	if nested, session := add("task.nested", "s"), add("task.session", ""); !errors.Is(nested, containerizer.ErrNoMemory) || session != nil {
		t.Errorf("over the limit, a nested container gets %v, and a session %v", nested, session)
	}
}

// A large description counts toward its owner's memory until its container is cleaned up.
func TestLargeSpecsAreCharged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		budget := &oneBudget{left: 1000}
		table, _ := Recover(t.Context(), Config{Budget: budget}, nil, nil)
		first := &Container{Life: newLife()}
		if err := table.claimSpec(first, 600); err != nil {
			t.Fatal(err)
		}
		if _, err := table.Launch(t.Context(), Launch{Name: "second", Size: 600}); !errors.Is(err, containerizer.ErrNoMemory) {
			t.Errorf("a second one: %v", err)
		}
		first.cleaned.reach()
		if synctest.Wait(); budget.left != 1000 {
			t.Errorf("after the clean-up, %d of 1,000 bytes are left", budget.left)
		}
	})
}
