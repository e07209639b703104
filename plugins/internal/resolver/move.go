//go:build linux

package resolver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
)

// move switches the resolvers of running containers to new schedulers, after the cluster has been restored elsewhere.
type move struct {
	// formerPort is the old schedulers' port. Containers whose schedulers use another port are left alone.
	formerPort string
	// schedulers lists each new scheduler as host:port, where host is a master's machine. servers holds the resolved addresses.
	schedulers []string
	servers    []netip.AddrPort
}

func runMove(arguments []string) {
	err := errors.New("usage: " + jobproto.MoveResolvers + " FOLDER PORT HOST:PORT")
	if len(arguments) > 2 {
		m := &move{formerPort: arguments[1], schedulers: arguments[2:]}
		err = m.run(context.Background(), arguments[0])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// run updates the resolvers of every runtime's containers. The plugins argument is the folder that holds each plugin's data.
func (m *move) run(ctx context.Context, plugins string) error {
	if err := m.lookUp(); err != nil {
		return err
	}
	runtimes, err := os.ReadDir(plugins)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, runtime := range runtimes {
		err = errors.Join(err, m.changeFolder(ctx, filepath.Join(plugins, runtime.Name(), "dns")))
	}
	return err
}

func (m *move) lookUp() error {
	for _, scheduler := range m.schedulers {
		server, err := net.ResolveUDPAddr("udp", scheduler)
		if err != nil {
			return fmt.Errorf("find the scheduler at %s: %w", scheduler, err)
		}
		m.servers = append(m.servers, netip.AddrPortFrom(server.AddrPort().Addr().Unmap(), server.AddrPort().Port()))
	}
	return nil
}

// changeFolder rewrites each container's DNS settings (its Record) in a Service.Folder. A forwarder from an earlier release may
// not notice the change, so changeFolder also kills the folder's forwarders. The plugin then starts one that reads the new settings.
func (m *move) changeFolder(ctx context.Context, folder string) error {
	containers, _ := os.ReadDir(folder) // most plugins aren't runtimes, and have no such folder
	for _, c := range containers {
		err := m.changeRecord(ctx, filepath.Join(folder, c.Name()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // the container may have ended
			return fmt.Errorf("change the resolver of container %s: %w", c.Name(), err)
		}
	}
	if len(containers) == 0 {
		return nil
	}
	return endForwarders(ctx, folder)
}

func (m *move) changeRecord(ctx context.Context, folder string) error {
	text, err := os.ReadFile(filepath.Join(folder, recordName))
	if err != nil {
		return err
	}
	var r Record
	if json.Unmarshal(text, &r) != nil {
		return nil //nolint:nilerr // skip a corrupt Record: no forwarder could serve this container anyway
	}
	isFormer := func(server netip.AddrPort) bool { return strconv.Itoa(int(server.Port())) == m.formerPort }
	if !slices.ContainsFunc(r.Zone.Servers, isFormer) {
		return nil
	}
	r.Zone.Servers = m.servers
	if len(r.Trusted) > 0 { // if Trusted is empty, leave it so: the container queries the schedulers from its own network
		r.Trusted, r.request.Masters = nil, m.schedulers
		r.Trust(ctx)
	}
	return r.save(folder)
}

func endForwarders(ctx context.Context, folder string) error {
	resolved, err := filepath.EvalSymlinks(folder) // some runtimes start their forwarder with the resolved path
	if err != nil {
		return err
	}
	for _, name := range slices.Compact([]string{folder, resolved}) {
		for _, command := range [][]string{{forwarderName, name}, {forwarderName, name, mastersFile(name)}} {
			if _, err := killAll(ctx, command...); err != nil {
				return err
			}
		}
	}
	return nil
}

// killAll kills the forwarders with a command line, waits for them to end, and returns their number.
func killAll(ctx context.Context, command ...string) (int, error) {
	forwarders, err := proc.FindNamed(command...)
	if err != nil {
		return 0, fmt.Errorf("find %s: %w", forwarderName, err)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, f := range forwarders {
		_ = f.Signal(syscall.SIGKILL) // it may have ended
		_ = f.Wait(ctx)               // if it's slow to end, its successor tries again each second
		f.Close()
	}
	return len(forwarders), nil
}
