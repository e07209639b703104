package listener

import (
	"log/slog"
	"net"
	"os"
)

// Ports is a no-op on Windows, because tasks on the host network have the same privileges as the agent there anyway.
type Ports struct{ Out *os.File }

// NewPorts returns an empty set.
func NewPorts(*slog.Logger) (*Ports, error) { return &Ports{}, nil }

// KeepOwn does nothing.
func (*Ports) KeepOwn(net.Listener) error { return nil }

// KeepMaster does nothing.
func (*Ports) KeepMaster(string) {}

// Close does nothing.
func (*Ports) Close() {}

// OpenFiles returns a large number, because Windows has no such limit.
func OpenFiles() int { return 1 << 20 }
