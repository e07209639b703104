//go:build linux

package cni

import (
	"slices"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// writeFiles writes the container's files into its folder. Its name stands for its addresses in the first network that has any.
func (i *Isolator) writeFiles(c isolator.Container, r *record, dns types.DNS) error {
	files := netns.Files{
		Hostname: r.Hostname,
		DNS:      netns.DNS{Nameservers: dns.Nameservers, Domain: dns.Domain, Search: dns.Search, Options: dns.Options},
	}
	for _, to := range r.Connections {
		if len(files.Addresses) == 0 {
			files.Addresses = to.Addresses
		}
	}
	return files.Write(i.folder(c))
}

// addDNS adds the servers of a network: those that its CNI plugins have returned, or else the configured ones.
func (i *Isolator) addDNS(all *types.DNS, to connection, told types.DNS) {
	if len(told.Nameservers) == 0 {
		d := i.config.dnsOf(to)
		if d == nil {
			return
		}
		told = types.DNS{Nameservers: d.Nameservers, Search: d.Search, Options: d.Options}
	}
	all.Nameservers = appendMissing(all.Nameservers, told.Nameservers)
	all.Search = appendMissing(all.Search, told.Search)
	all.Options = appendMissing(all.Options, told.Options)
	if told.Domain != "" {
		all.Domain = told.Domain
	}
}

func appendMissing(to, from []string) []string {
	for _, s := range from {
		if !slices.Contains(to, s) {
			to = append(to, s)
		}
	}
	return to
}
