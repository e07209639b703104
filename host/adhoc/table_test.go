package adhoc

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/containerizer"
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
