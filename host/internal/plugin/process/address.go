package process

import (
	"fmt"
	"net/netip"
	"path/filepath"
)

// PluginToHost checks the address that a plugin says it listens on. It accepts a socket in the plugin's own folder or,
// on systems without such sockets, a port on the loopback interface. With any other address a plugin could make the
// host connect to whatever it likes.
func (p *Process) PluginToHost(network, address string) (string, string, error) {
	inFolder := network == "unix" && filepath.Clean(address) == address && filepath.Dir(address) == p.spec.SocketDir
	if inFolder && UnixSockets || !UnixSockets && network == "tcp" && onLoopback(address) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.network, p.address = network, address
		return network, address, nil
	}
	if !UnixSockets {
		return "", "", fmt.Errorf("the plugin listens on %s %s, which is not a TCP port on 127.0.0.1", network, address)
	}
	return "", "", fmt.Errorf("the plugin listens on %s %s, which is not a socket in its folder %s", network, address, p.spec.SocketDir)
}

func onLoopback(address string) bool {
	a, err := netip.ParseAddrPort(address)
	return err == nil && a.Addr().IsLoopback() && a.Port() > 0
}

// Address returns where the plugin listens. It's empty until the plugin has said so.
func (p *Process) Address() (network, address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.network, p.address
}

// HostToPlugin returns its arguments: the host and the plugin see the same files.
func (p *Process) HostToPlugin(network, address string) (string, string, error) {
	return network, address, nil
}
