package machine

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"strings"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/network"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
)

// Settings are what the operator chooses for a machine. Zero values get defaults.
type Settings struct {
	// Address is the IP address or host name at which others reach the machine.
	Address string `json:"address"`
	// PublicAddress is the IP address or host name at which clients reach the machine from outside, if it differs from Address.
	PublicAddress string `json:"public_address,omitempty"`
	// Port is the first of the machine's ports.
	Port int `json:"port"`
	// Resources and Attributes are the agent's settings of the same names.
	Resources  string            `json:"resources,omitempty"`
	Attributes map[string]string `json:"attributes,omitempty"`
	// NetworkRange is the cluster network's address range, or NoNetwork. A joining machine gets it from the cluster.
	NetworkRange string `json:"network_range,omitempty"`
}

// maxPort is the highest value of Settings.Port that leaves room for the machine's other ports.
const maxPort = 65535 - int(lastPort)

// Validate returns an error if the settings are invalid for any machine.
func (s Settings) Validate() error {
	ip := net.ParseIP(s.Address)
	switch {
	case s.Port < 0 || s.Port > maxPort:
		return fmt.Errorf("--port must be between 1 and %d", maxPort)
	case ip == nil && strings.ContainsAny(s.Address, ":/[], "):
		return fmt.Errorf("--address must be one IP address or host name, without a port, not %q", s.Address)
	case ip != nil && ip.IsUnspecified():
		return fmt.Errorf("--address must be one that other machines can connect to, not %s", s.Address)
	case s.PublicAddress != "" && (certificate.Machine{s.PublicAddress}).Check() != nil:
		return fmt.Errorf("--public-address must be one IP address or host name, without a port, not %q", s.PublicAddress)
	case s.NetworkRange == "" || s.NetworkRange == NoNetwork:
		return nil
	}
	if _, err := network.ParseRange(s.NetworkRange); err != nil {
		return fmt.Errorf("--network-range: %w", err)
	}
	return nil
}

// differsFrom returns the name of the first flag that conflicts with the machine's original settings, or "" if none does.
func (s Settings) differsFrom(first *record) string {
	switch {
	case s.Address != "" && s.Address != first.Address && s.Address != first.Alias:
		return "--address"
	case s.PublicAddress != "" && s.PublicAddress != first.PublicAddress:
		return "--public-address"
	case s.Port != 0 && s.Port != first.Port:
		return "--port"
	case s.Resources != "" && s.Resources != first.Resources:
		return "--resources"
	case len(s.Attributes) > 0 && !maps.Equal(s.Attributes, first.Attributes):
		return "--attribute"
	case s.NetworkRange != "" && s.NetworkRange != first.NetworkRange:
		return "--network-range"
	}
	return ""
}

// checkPorts returns an error if a port that the daemons need is unavailable.
func checkPorts(r *record, daemons []daemon) error {
	for _, d := range daemons {
		for _, p := range d.ports() {
			if err := checkPort(r.at(p), p); err != nil {
				return fmt.Errorf("%s needs %s, %w", d.title(), r.at(p), err)
			}
		}
	}
	return nil
}

// errPortInUse is worded as a clause, to be appended to a message that names the port.
var errPortInUse = errors.New("which is in use: stop the program that has the port (`ss -lntup` names it), or choose other ports with --port")

func checkPort(address string, p port) error {
	l, err := listener.Listen(address, "a check")
	if err == nil {
		err = l.Close()
	}
	if err == nil && p == jobsPort { // agents resolve job names over UDP
		var packets net.PacketConn
		if packets, err = net.ListenPacket("udp", address); err == nil {
			err = packets.Close()
		}
	}
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return errPortInUse
	case err != nil:
		return fmt.Errorf("which it can't have: %w", err)
	}
	return nil
}
