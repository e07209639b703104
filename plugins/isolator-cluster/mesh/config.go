//go:build linux

package mesh

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
	"github.com/mezzo-cluster/mezzo/sdk"
)

// DefaultPort is the UDP port that WireGuard uses if the endpoint setting doesn't specify one.
const DefaultPort = 5054

// minMTU and maxMTU limit the mtu setting. All IPv4 hosts must accept packets of 576 bytes.
const minMTU, maxMTU = 576, 65000

// Config holds the plugin's endpoint, mtu and wireguard_go settings. All are optional.
type Config struct {
	// Endpoint is where other machines reach this one: HOST:PORT, HOST or :PORT.
	Endpoint string
	// MTU applies to the tunnel and the containers.
	MTU int
	// WireGuardGo is the path of wireguard-go, which is used if the kernel has no WireGuard.
	WireGuardGo string
}

type settings struct {
	host      string // an address, a name, or empty
	port      uint16
	mtu       int
	userspace string
}

func (c Config) parse() (settings, error) {
	host, port, err := parseEndpoint(c.Endpoint)
	switch {
	case err != nil:
		err = sdk.ConfigError(err, "endpoint")
	case c.MTU != 0 && (c.MTU < minMTU || c.MTU > maxMTU):
		err = sdk.ConfigError(fmt.Errorf("it must be from %d to %d", minMTU, maxMTU), "mtu")
	case c.WireGuardGo != "" && !filepath.IsAbs(c.WireGuardGo):
		err = sdk.ConfigError(errors.New("it must be an absolute path"), "wireguard_go")
	}
	return settings{host: host, port: port, mtu: c.MTU, userspace: c.WireGuardGo}, err
}

func parseEndpoint(text string) (string, uint16, error) {
	host, portText, err := net.SplitHostPort(text)
	if err != nil {
		host, portText = strings.Trim(text, "[]"), strconv.Itoa(DefaultPort)
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	address, notAddress := netip.ParseAddr(host)
	switch {
	case err != nil || port == 0 || notAddress != nil && strings.ContainsAny(host, ":/ "):
		return "", 0, fmt.Errorf("%q isn't HOST:PORT, HOST or :PORT, such as 192.0.2.7:%d", text, DefaultPort)
	case notAddress != nil:
		return host, uint16(port), nil
	case address.IsUnspecified():
		return "", uint16(port), nil
	case !lease.Usable(address):
		return "", 0, fmt.Errorf("other machines can't send to %s", address)
	}
	return host, uint16(port), nil
}
