//go:build linux

package apps

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// A member of a team limits a port to one address, keeps another private, and protects a route.
func TestNothingIsMoreOpenThanAsked(t *testing.T) {
	shared := t.TempDir()
	lan.SaveHAProxyImage(t, shared)
	lan.RunMachines(t, shared, lan.Source(t, "testdata/private.sh"),
		`^admin: hello$`, `without the address 192\.168\.7\.8`, `^by name: hello$`, `^through the proxy: hello$`,
		`^with the password: hello$`, `^the package: Hello from Mezzo$`)
}
