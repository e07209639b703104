package plugintest_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/plugintest"
)

// announcer is a plugin that publishes its agent's address.
type announcer struct {
	host      sdk.Host
	documents document.Set
	entry     string
}

func (a *announcer) UpdateDocuments(_ context.Context, u document.Update) error {
	a.documents.Apply(u)
	fmt.Printf("complete: %v, put: %d, removed: %v\n", u.Complete, len(u.Put), u.Removed)
	return nil
}

func (a *announcer) UpdateRights(r document.Rights) { a.entry = r.Entry }

func (a *announcer) announce(ctx context.Context, name, address string) error {
	key := document.Key{Owner: a.host.Instance, Name: name}
	_, err := a.host.Documents.Write(ctx, document.Change{
		Key: key, Replaces: a.documents[key].Version, Audience: document.Cluster, Data: []byte(address),
	})
	return err
}

func ExampleStore() {
	ctx, store := context.Background(), plugintest.NewStore("mesh")
	plugin := &announcer{host: sdk.Host{Instance: "mesh", Documents: store}}
	own, other := document.Key{Owner: "mesh", Name: "agents/a1"}, document.Key{Owner: "mesh", Name: "agents/a2"}

	store.Put(other, []byte("192.0.2.2"))
	store.SetRights(document.Rights{Entry: own.Name})
	fmt.Println(store.Deliver(ctx, plugin))
	fmt.Println(plugin.announce(ctx, plugin.entry, "192.0.2.1"), string(store.Get(own).Data))
	fmt.Println("not allowed:", errors.Is(plugin.announce(ctx, other.Name, "192.0.2.1"), document.ErrNotAllowed))

	// The plugin hasn't received its own write yet, so it's behind.
	fmt.Println("conflict:", errors.Is(plugin.announce(ctx, plugin.entry, "192.0.2.9"), document.ErrConflict))
	store.Delete(other)
	fmt.Println(store.Deliver(ctx, plugin))
	fmt.Println(plugin.announce(ctx, plugin.entry, "192.0.2.9"), string(store.Get(own).Data))
	// Output:
	// complete: true, put: 1, removed: []
	// <nil>
	// <nil> 192.0.2.1
	// not allowed: true
	// conflict: true
	// complete: false, put: 1, removed: [mesh/agents/a2]
	// <nil>
	// <nil> 192.0.2.9
}
