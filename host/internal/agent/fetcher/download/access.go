package download

import (
	"context"
	"net"
	"os"
	"os/exec"
)

// Access provides all network and file access for a download, so it controls what a task can reach through downloads.
type Access interface {
	Dial(ctx context.Context, network, address string) (net.Conn, error)
	// Start starts one of the operator's programs.
	Start(cmd *exec.Cmd) error
	// Open opens a regular file. A nonzero id is the user and group ID to open it as; see Config.FilesAs.
	Open(name string, id uint32) (*os.File, error)
}

// Machine is an Access with this process's own network and files.
type Machine struct{}

// Dial implements Access.
func (Machine) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, address)
}

// Start implements Access.
func (Machine) Start(cmd *exec.Cmd) error { return cmd.Start() }

// Open implements Access.
func (Machine) Open(name string, id uint32) (*os.File, error) {
	if id != 0 {
		return openAs(id, name)
	}
	return openRegular(name)
}
