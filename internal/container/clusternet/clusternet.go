// Package clusternet defines the names that frameworks, policies and the isolator-cluster plugin share for the "cluster" network.
//
// It imports only the standard library.
package clusternet

// Name is the network's name.
const Name = "cluster"

// Attribute marks the agents that are on the cluster network. Its value is "true".
const Attribute = "mezzo.network.cluster"

// TaskTTL is the IP time to live that marks tasks' packets. It also marks the image pulls that agents must treat like task traffic.
const TaskTTL = 160

// The labels that a task can set on the network. Containers of the same principal need no label to reach each other.
const (
	// ExposeLabel opens ports of the container to other principals. See ParseExposures.
	ExposeLabel = "mezzo.expose"
	// RoutedLabel lists the container's TCP ports that front doors (see FrontDoorLabel) may connect to, such as "80,8080".
	RoutedLabel = "mezzo.routed"
	// FrontDoorLabel makes the container a front door by forwarding the machine's TCP ports to it, as in "80:8080,443:8443".
	FrontDoorLabel = "mezzo.front_door"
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
