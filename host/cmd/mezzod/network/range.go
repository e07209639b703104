// Package network adapts the cluster network to this machine, for the commands that set up or check a cluster. It
// chooses the address range, and leaves all kernel work to the program isolator-cluster.
//
// Only mezzod's commands import the package.
package network

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// The prefix lengths of the largest and the smallest range allowed.
const (
	largestRange  = 8
	smallestRange = 24
)

// candidates are the ranges to choose from, best first. They avoid the bridge's range, and the defaults of clouds and
// of Kubernetes. They also avoid Podman's (from 10.88.0.0) and Tailscale's (100.64.0.0/10), since either can be
// installed after a machine has joined.
const candidates = "10.64.0.0/12 10.48.0.0/12 10.80.0.0/13 198.18.0.0/15"

// ParseRange parses a range of addresses for containers.
func ParseRange(text string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(text)
	switch {
	case err != nil || !p.Addr().Is4():
		return p, fmt.Errorf("%q isn't a range of IPv4 addresses, such as 10.64.0.0/12", text)
	case p != p.Masked():
		return p, fmt.Errorf("%s doesn't begin at the start of a range; did you mean %s?", p, p.Masked())
	case p.Bits() < largestRange || p.Bits() > smallestRange:
		return p, fmt.Errorf("%s must have a length between /%d and /%d", p, largestRange, smallestRange)
	case !p.Addr().IsGlobalUnicast():
		return p, fmt.Errorf("%s has addresses that containers can't have; choose a private range, such as 10.64.0.0/12", p)
	}
	return p, nil
}

// Key returns the key of the document in which the masters publish the range.
func Key() document.Key { return document.Key{Owner: clusternet.Name, Name: "network"} }

// RangeIn parses the network's document (see Key), and returns its range. If the cluster has no network, it returns an invalid prefix.
func RangeIn(data []byte) netip.Prefix {
	var network struct {
		Range netip.Prefix `json:"range"`
	}
	_ = json.Unmarshal(data, &network) // there may be no document
	return network.Range
}

// Route is a range of addresses that a machine reaches through one of its interfaces.
type Route struct {
	To        netip.Prefix
	Interface string
}

// nowhere is the value of Route.Interface for a route that drops or rejects packets.
const nowhere = "blackhole"

// Routes are a machine's routes.
type Routes []Route

// ReadRoutes returns this machine's routes, including those to its own addresses and their subnets.
func ReadRoutes() (all Routes) {
	interfaces, _ := net.Interfaces() // on error, use only the routes
	for _, i := range interfaces {
		addresses, _ := i.Addrs()
		for _, a := range addresses {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				all = append(all, Route{p.Masked(), i.Name}, Route{netip.PrefixFrom(p.Addr(), p.Addr().BitLen()), i.Name})
			}
		}
	}
	return append(all, kernelRoutes()...)
}

// Foreign returns all routes except those that the agent added for the cluster network.
func (rs Routes) Foreign() (foreign Routes) {
	for _, r := range rs {
		if !strings.HasPrefix(r.Interface, "mz") && r.Interface != nowhere { // the agent adds a blackhole route for the range
			foreign = append(foreign, r)
		}
	}
	return foreign
}

// Check returns an error if a route's destination lies within p. A wider route, such as one to all of 10.0.0.0/8, is
// fine, because the operator may have reserved p within that network.
func (rs Routes) Check(p netip.Prefix) error {
	for _, r := range rs {
		if r.To.Bits() >= p.Bits() && r.To.Overlaps(p) {
			return fmt.Errorf("the range %s overlaps this machine's route to %s (interface %s)", p, r.To, r.Interface)
		}
	}
	return nil
}

// FreeRange returns a range that overlaps none of the routes. It ignores default routes, including the two /1 routes that VPNs use instead.
func (rs Routes) FreeRange() (netip.Prefix, error) {
	for text := range strings.FieldsSeq(candidates) {
		p := netip.MustParsePrefix(text)
		if !slices.ContainsFunc(rs, func(r Route) bool { return r.To.Bits() > 1 && r.To.Overlaps(p) }) {
			return p, nil
		}
	}
	return netip.Prefix{}, errors.New("this machine's routes overlap all of the usual ranges for containers")
}
