//go:build linux

package network

import (
	"context"
	"encoding/json"
	"net/netip"
	"os"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/plugintest"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

// asPlugin is the environment variable that makes the test binary run as the plugin.
const asPlugin = "SERVE_ISOLATOR_CLUSTER"

const testAgent = "agent-1"

func TestMain(m *testing.M) {
	if os.Getenv(asPlugin) != "" {
		serve.Isolator("cluster", "0.1.0", newRegistered)
	}
	leak.OwnNetwork()
	os.Exit(m.Run())
}

// newRegistered returns an isolator whose agent already has an ID. Most conformance checks don't supply an ID, and without
// one, the isolator would find no lease.
func newRegistered(ctx context.Context, host sdk.Host, c Config) (*Isolator, error) {
	i, err := New(ctx, host, c)
	if err == nil {
		i.UpdateRights(document.Rights{Entry: document.AgentEntry(testAgent)})
	}
	return i, err
}

func TestConformanceOnTheNetwork(t *testing.T) {
	t.Parallel()
	binary, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	var documents []document.Document
	for name, value := range map[string]any{
		lease.NetworkName:     lease.Network{Range: netip.MustParsePrefix("10.64.0.0/12")},
		lease.Name(testAgent): lease.Lease{Blocks: []lease.Block{{Prefix: netip.MustParsePrefix("10.64.0.0/26")}}},
	} {
		data, _ := json.Marshal(value)
		key := document.Key{Owner: plugintest.Owner, Name: name}
		documents = append(documents, document.Document{Key: key, Version: 1, Audience: document.Cluster, Data: data})
	}
	plugintest.Test(t, plugintest.Options{
		Kind: "isolator", Binary: binary, Env: []string{asPlugin + "=1"}, Networks: []string{clusternet.Name}, Documents: documents,
		BadConfigs: []string{`{"endpoint":"a:b"}`, `{"mtu":5}`, `{"dns":{"nameservers":["here"]}}`},
	})
}
