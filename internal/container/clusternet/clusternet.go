// Package clusternet defines the names that frameworks, policies and the isolator-cluster plugin share for the "cluster" network.
//
// It imports only the standard library.
package clusternet

import (
	"fmt"
	"strings"
)

// Name is the network's name.
const Name = "cluster"

// Attribute marks the agents that are on the cluster network. Its value is "true".
const Attribute = "mezzo.network.cluster"

// TaskTTL is the IP time to live that marks tasks' packets. It also marks the image pulls that agents must treat like task traffic.
const TaskTTL = 160

// The labels that a task can set on the network. Containers of the same principal need no label to reach each other.
const (
	// ExposeLabel opens ports of the container to other principals. See netlabel.ParseExposures.
	ExposeLabel = "mezzo.expose"
	// RoutedLabel lists the container's TCP ports that front doors (see FrontDoorLabel) may connect to, such as "80,8080".
	RoutedLabel = "mezzo.routed"
	// FrontDoorLabel makes the container a front door by forwarding the machine's TCP ports to it, as in "80:8080,443:8443".
	FrontDoorLabel = "mezzo.front_door"
)

const (
	// BindLabel limits forwarded ports to some of the machine's addresses, as in "192.168.7.7:8123". It opens nothing by itself.
	BindLabel = "mezzo.bind"
	// AddressesAttribute lists the IPv4 addresses of an agent's machine, separated by commas. Agents without it ignore BindLabel.
	AddressesAttribute = "mezzo.network.addresses"
)

// Everybody is the Exposure principal that opens a port to all containers.
const Everybody = "*"

// The protocols whose ports can be exposed and forwarded.
const (
	TCP = "tcp"
	UDP = "udp"
)

// Exposure opens a port of a container to the containers of another principal.
type Exposure struct {
	Port uint16
	// Protocol is "tcp" or "udp".
	Protocol  string
	Principal string
}

// Forward maps a port of the machine to a port of a container.
type Forward struct {
	MachinePort   uint16
	ContainerPort uint16
	// Protocol is "tcp" or "udp".
	Protocol string
}

// MaxEntries limits the number of entries in a label, because every entry on an agent makes all launches there a little slower.
const MaxEntries = 1024

// ParseList parses each entry of a label's value. Entries are separated by commas.
func ParseList[T any](value string, parse func(string) (T, error)) ([]T, error) {
	if strings.TrimSpace(value) == "" {
		return nil, nil
	}
	if items := strings.Count(value, ",") + 1; items > MaxEntries {
		return nil, fmt.Errorf("%d entries are too many; the limit is %d", items, MaxEntries)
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
