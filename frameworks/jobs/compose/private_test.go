package compose_test

import (
	"reflect"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/compose"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func networksOf(p *compose.Project) map[string][]job.PrivateNetwork {
	all := map[string][]job.PrivateNetwork{}
	for _, s := range p.Jobs {
		all[s.Name] = s.Task.PrivateNetworks
	}
	return all
}

func TestNetworksBecomePrivateNetworks(t *testing.T) {
	t.Parallel()
	p := mustLoad(t, files{"compose.yaml": `
services:
  proxy: {image: a, networks: [default, edge, again]}
  app: {image: a, networks: {back: {aliases: [api]}, metrics: }}
  plain: {image: a}
  alone: {image: a, network_mode: bridge}
  machine: {image: a, network_mode: host}
networks:
  back: {internal: true, attachable: true, driver: overlay, driver_opts: {encrypted: ""}}
  edge: {external: true}
  again: {external: true, name: edge}
  metrics: {name: shop_metrics}
`}, compose.Options{})
	want := map[string][]job.PrivateNetwork{
		"shop/proxy":   {{Name: "edge", Shared: true}, {Name: "default"}},
		"shop/app":     {{Name: "back", Internal: true, Aliases: []string{"api"}}, {Name: "shop_metrics", Shared: true}},
		"shop/plain":   {{Name: "default"}},
		"shop/alone":   {{Name: "bridge"}},
		"shop/machine": nil,
	}
	if got := networksOf(p); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	for _, n := range p.Notes {
		if n.Kind == compose.Warning {
			t.Error(n)
		}
	}
}

func TestOnlyPreviewsGetNetworksThatTheFileLacks(t *testing.T) {
	t.Parallel()
	for preview, want := range map[bool][]job.PrivateNetwork{false: nil, true: {{Name: "default"}}} {
		p := mustLoad(t, files{"compose.yaml": web("")}, compose.Options{Name: "pr-1", Preview: preview})
		if got := p.Jobs[0].Task.PrivateNetworks; !reflect.DeepEqual(got, want) {
			t.Errorf("preview is %v: got %v, want %v", preview, got, want)
		}
	}
}

func TestProtectingDriverOptionsAreRefused(t *testing.T) {
	t.Parallel()
	for value, refused := range map[string]bool{"'false'": true, "'true'": false} {
		text := web("") + "networks: {default: {driver_opts: {com.docker.network.bridge.enable_icc: " + value + "}}}"
		if _, err := load(t, files{"compose.yaml": text}, compose.Options{}); (err != nil) != refused {
			t.Errorf("enable_icc is %s: got %v", value, err)
		}
	}
}
