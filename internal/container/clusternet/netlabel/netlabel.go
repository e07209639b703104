// Package netlabel writes and reads the labels that a task sets on the "cluster" network. It imports only clusternet of ours.
package netlabel

import (
	"fmt"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

// Labels holds a task's parsed network labels.
type Labels struct {
	Exposures []clusternet.Exposure
	Routed    []uint16
	// FrontDoor is empty unless the container is a front door.
	FrontDoor []clusternet.Forward
	// Bindings are the only addresses at which the machine forwards these ports.
	Bindings []netip.AddrPort
	Private  clusternet.Private
}

// ParseLabels parses a task's network labels. It ignores unknown labels.
func ParseLabels(labels map[string]string) (Labels, error) {
	var parsed Labels
	var err error
	if parsed.Exposures, err = ParseExposures(labels[clusternet.ExposeLabel]); err != nil {
		return Labels{}, fmt.Errorf("label %s: %w", clusternet.ExposeLabel, err)
	}
	if parsed.Routed, err = ParseRouted(labels[clusternet.RoutedLabel]); err != nil {
		return Labels{}, fmt.Errorf("label %s: %w", clusternet.RoutedLabel, err)
	}
	if parsed.FrontDoor, err = ParseFrontDoor(labels[clusternet.FrontDoorLabel]); err != nil {
		return Labels{}, fmt.Errorf("label %s: %w", clusternet.FrontDoorLabel, err)
	}
	if parsed.Private, err = clusternet.ParsePrivate(labels[clusternet.PrivateLabel]); err != nil {
		return Labels{}, fmt.Errorf("label %s: %w", clusternet.PrivateLabel, err)
	}
	if len(parsed.FrontDoor) > 0 && !parsed.Private.IsZero() {
		return Labels{}, fmt.Errorf("label %s: a front door can't have private networks", clusternet.PrivateLabel)
	}
	if parsed.Bindings, err = clusternet.ParseList(labels[clusternet.BindLabel], parseBinding); err != nil {
		return Labels{}, fmt.Errorf("label %s: %w", clusternet.BindLabel, err)
	}
	return parsed, nil
}

// ParseExposures parses the value of clusternet.ExposeLabel, such as "5432/tcp=billing,53/udp=*". The default protocol is TCP.
// Principals are escaped with url.PathEscape, so they can contain commas.
func ParseExposures(value string) ([]clusternet.Exposure, error) {
	return clusternet.ParseList(value, parseExposure)
}

// FormatExposures returns the value of clusternet.ExposeLabel.
func FormatExposures(exposures []clusternet.Exposure) string {
	return formatList(exposures, func(e clusternet.Exposure) string {
		principal := e.Principal
		if principal != clusternet.Everybody {
			principal = url.PathEscape(principal)
		}
		return fmt.Sprintf("%d/%s=%s", e.Port, e.Protocol, principal)
	})
}

// ParseRouted reads the value of clusternet.RoutedLabel.
func ParseRouted(value string) ([]uint16, error) {
	return clusternet.ParseList(clusternet.WithoutGuard(value), parsePort)
}

// FormatRouted returns the value of clusternet.RoutedLabel.
func FormatRouted(ports []uint16) string {
	return formatList(ports, func(port uint16) string { return strconv.Itoa(int(port)) })
}

// ParseFrontDoor reads the value of clusternet.FrontDoorLabel.
func ParseFrontDoor(value string) ([]clusternet.Forward, error) {
	forwards, err := clusternet.ParseList(value, parseForward)
	if err != nil {
		return nil, err
	}
	seen := map[uint16]bool{}
	for _, forward := range forwards {
		if seen[forward.MachinePort] {
			return nil, fmt.Errorf("the machine's port %d is listed twice", forward.MachinePort)
		}
		seen[forward.MachinePort] = true
	}
	return forwards, nil
}

// FormatFrontDoor returns the value of clusternet.FrontDoorLabel.
func FormatFrontDoor(forwards []clusternet.Forward) string {
	return formatList(forwards, func(f clusternet.Forward) string { return fmt.Sprintf("%d:%d", f.MachinePort, f.ContainerPort) })
}

func parseExposure(item string) (clusternet.Exposure, error) {
	target, escaped, _ := strings.Cut(item, "=")
	principal, err := url.PathUnescape(escaped)
	if err != nil || principal == "" {
		return clusternet.Exposure{}, fmt.Errorf("%q doesn't name a principal: write 5432/tcp=billing, or 5432/tcp=* for everybody", item)
	}
	number, protocol, found := strings.Cut(target, "/")
	if !found {
		protocol = clusternet.TCP
	}
	if protocol != clusternet.TCP && protocol != clusternet.UDP {
		return clusternet.Exposure{}, fmt.Errorf("the protocol of %q must be tcp or udp", item)
	}
	port, err := parsePort(number)
	return clusternet.Exposure{Port: port, Protocol: protocol, Principal: principal}, err
}

func parseForward(item string) (clusternet.Forward, error) {
	outer, inner, found := strings.Cut(item, ":")
	if !found {
		return clusternet.Forward{}, fmt.Errorf("%q must be the machine's port and the container's, such as 80:8080", item)
	}
	machinePort, err := parsePort(outer)
	if err != nil {
		return clusternet.Forward{}, err
	}
	containerPort, err := parsePort(inner)
	return clusternet.Forward{MachinePort: machinePort, ContainerPort: containerPort, Protocol: clusternet.TCP}, err
}

func parsePort(text string) (uint16, error) {
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port == 0 {
		return 0, fmt.Errorf("%q isn't a port from 1 to 65535", text)
	}
	return uint16(port), nil
}

func formatList[T any](list []T, format func(T) string) string {
	items := make([]string, len(list))
	for i, item := range list {
		items[i] = format(item)
	}
	return strings.Join(items, ",")
}

// FormatBindings returns the value of clusternet.BindLabel.
func FormatBindings(all []netip.AddrPort) string { return formatList(all, netip.AddrPort.String) }

func parseBinding(item string) (netip.AddrPort, error) {
	binding, err := netip.ParseAddrPort(item)
	if err != nil || !binding.Addr().Is4() {
		return netip.AddrPort{}, fmt.Errorf("%q must be an IPv4 address and a port of the machine, such as 192.168.7.7:8123", item)
	}
	return binding, nil
}
