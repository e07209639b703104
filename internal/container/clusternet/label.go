package clusternet

import (
	"fmt"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
)

// maxItems limits the number of entries in a label, because every entry on an agent makes all launches there a little slower.
const maxItems = 1024

// Labels holds a task's parsed network labels.
type Labels struct {
	Exposures []Exposure
	Routed    []uint16
	// FrontDoor is empty unless the container is a front door.
	FrontDoor []Forward
	// Bindings are the only addresses at which the machine forwards these ports.
	Bindings []netip.AddrPort
	Private  Private
}

// ParseLabels parses a task's network labels. It ignores unknown labels.
func ParseLabels(labels map[string]string) (Labels, error) {
	var parsed Labels
	var err error
	if parsed.Exposures, err = ParseExposures(labels[ExposeLabel]); err != nil {
		return Labels{}, fmt.Errorf("label %s: %w", ExposeLabel, err)
	}
	if parsed.Routed, err = ParseRouted(labels[RoutedLabel]); err != nil {
		return Labels{}, fmt.Errorf("label %s: %w", RoutedLabel, err)
	}
	if parsed.FrontDoor, err = ParseFrontDoor(labels[FrontDoorLabel]); err != nil {
		return Labels{}, fmt.Errorf("label %s: %w", FrontDoorLabel, err)
	}
	if parsed.Private, err = ParsePrivate(labels[PrivateLabel]); err != nil {
		return Labels{}, fmt.Errorf("label %s: %w", PrivateLabel, err)
	}
	if len(parsed.FrontDoor) > 0 && !parsed.Private.IsZero() {
		return Labels{}, fmt.Errorf("label %s: a front door can't have private networks", PrivateLabel)
	}
	if parsed.Bindings, err = parseList(labels[BindLabel], parseBinding); err != nil {
		return Labels{}, fmt.Errorf("label %s: %w", BindLabel, err)
	}
	return parsed, nil
}

// ParseExposures parses the value of ExposeLabel, such as "5432/tcp=billing,53/udp=*". The default protocol is TCP.
// Principals are escaped with url.PathEscape, so they can contain commas.
func ParseExposures(value string) ([]Exposure, error) { return parseList(value, parseExposure) }

// FormatExposures returns the value of ExposeLabel.
func FormatExposures(exposures []Exposure) string {
	return formatList(exposures, func(e Exposure) string {
		principal := e.Principal
		if principal != Everybody {
			principal = url.PathEscape(principal)
		}
		return fmt.Sprintf("%d/%s=%s", e.Port, e.Protocol, principal)
	})
}

// ParseRouted reads the value of RoutedLabel.
func ParseRouted(value string) ([]uint16, error) { return parseList(withoutGuard(value), parsePort) }

// FormatRouted returns the value of RoutedLabel.
func FormatRouted(ports []uint16) string {
	return formatList(ports, func(port uint16) string { return strconv.Itoa(int(port)) })
}

// ParseFrontDoor reads the value of FrontDoorLabel.
func ParseFrontDoor(value string) ([]Forward, error) {
	forwards, err := parseList(value, parseForward)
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

// FormatFrontDoor returns the value of FrontDoorLabel.
func FormatFrontDoor(forwards []Forward) string {
	return formatList(forwards, func(f Forward) string { return fmt.Sprintf("%d:%d", f.MachinePort, f.ContainerPort) })
}

func parseExposure(item string) (Exposure, error) {
	target, escaped, _ := strings.Cut(item, "=")
	principal, err := url.PathUnescape(escaped)
	if err != nil || principal == "" {
		return Exposure{}, fmt.Errorf("%q doesn't name a principal: write 5432/tcp=billing, or 5432/tcp=* for everybody", item)
	}
	number, protocol, found := strings.Cut(target, "/")
	if !found {
		protocol = TCP
	}
	if protocol != TCP && protocol != UDP {
		return Exposure{}, fmt.Errorf("the protocol of %q must be tcp or udp", item)
	}
	port, err := parsePort(number)
	return Exposure{Port: port, Protocol: protocol, Principal: principal}, err
}

func parseForward(item string) (Forward, error) {
	outer, inner, found := strings.Cut(item, ":")
	if !found {
		return Forward{}, fmt.Errorf("%q must be the machine's port and the container's, such as 80:8080", item)
	}
	machinePort, err := parsePort(outer)
	if err != nil {
		return Forward{}, err
	}
	containerPort, err := parsePort(inner)
	return Forward{MachinePort: machinePort, ContainerPort: containerPort, Protocol: TCP}, err
}

func parsePort(text string) (uint16, error) {
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port == 0 {
		return 0, fmt.Errorf("%q isn't a port from 1 to 65535", text)
	}
	return uint16(port), nil
}

func parseList[T any](value string, parse func(string) (T, error)) ([]T, error) {
	if strings.TrimSpace(value) == "" {
		return nil, nil
	}
	if items := strings.Count(value, ",") + 1; items > maxItems {
		return nil, fmt.Errorf("%d entries are too many; the limit is %d", items, maxItems)
	}
	var list []T
	for item := range strings.SplitSeq(value, ",") {
		parsed, err := parse(strings.TrimSpace(item))
		if err != nil {
			return nil, err
		}
		list = append(list, parsed)
	}
	return list, nil
}

func formatList[T any](list []T, format func(T) string) string {
	items := make([]string, len(list))
	for i, item := range list {
		items[i] = format(item)
	}
	return strings.Join(items, ",")
}
