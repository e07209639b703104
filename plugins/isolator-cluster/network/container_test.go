//go:build linux

package network

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

func TestInternalContainerHasServersOnlyForItsDownloads(t *testing.T) {
	t.Parallel()
	const usual, none = "192.0.2.53", "0.0.0.0"
	i := &Isolator{dns: netns.DNS{Nameservers: []string{usual}}}
	for _, c := range []struct {
		networks string
		early    bool
		want     string
	}{{"back/internal", false, none}, {"back/internal", true, usual}, {"back/internal,front;sealed", false, usual}} {
		asked := isolator.Network{Name: clusternet.Name, Labels: map[string]string{clusternet.PrivateLabel: c.networks}}
		r, err := recordFor(isolator.Spec{Networks: []isolator.Network{asked}, Early: c.early})
		if err != nil {
			t.Fatal(err)
		}
		if got := i.dnsFor(r).Nameservers; !slices.Equal(got, []string{c.want}) {
			t.Errorf("%+v: got the servers %q", c, got)
		}
	}
}
