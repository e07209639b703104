package launcher

import (
	"fmt"
	"net"
	"os"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// holdPorts starts a process that keeps the agent's ports reserved until the given process ends. It's for runtimes that can't do so.
func (l *Launcher) holdPorts(pid int, start uint64) error {
	if pid == 0 || l.config.Ports == nil {
		return nil
	}
	first, err := proc.Find(pid, start, "")
	if first == nil || err != nil {
		return err
	}
	defer first.Close()
	files := []uintptr{first.Fd(), l.null.Fd(), l.null.Fd(), l.config.Ports.Fd()}
	p, err := proc.Fork(l.config.InitPath, []string{initclient.InitName, initproto.HoldArg}, initclient.InitEnv, files, 0, "")
	if err != nil {
		return fmt.Errorf("hold the agent's ports: %w", err)
	}
	l.spawn(func() {
		defer p.Close()
		_ = p.Wait(l.ctx) // if the agent exits first, the port holder keeps running
	})
	return nil
}

// offerPorts listens on the socket in isolator.LaunchRequest.Hold, and sends the file descriptor Config.Ports to each peer. Peers never
// read that message, so the kernel keeps the descriptor open. That keeps the agent's ports reserved until the peer disconnects.
func (l *Launcher) offerPorts() error {
	if l.config.Ports == nil {
		return nil
	}
	path, done, err := proc.SocketPath(l.controlFolder(), "ports")
	if err != nil {
		return err
	}
	_ = os.Remove(path) // a killed agent may have left its socket behind
	socket, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: path})
	if err != nil {
		done()
		return fmt.Errorf("offer the agent's ports: %w", err)
	}
	l.ports = path
	rights := syscall.UnixRights(int(l.config.Ports.Fd()))
	l.spawn(func() {
		<-l.ctx.Done()
		_ = socket.Close()
		done()
	})
	l.spawn(func() {
		for pause := (backoff.Backoff{First: firstBackoff, Last: lastBackoff}); l.ctx.Err() == nil; {
			conn, err := socket.AcceptUnix()
			if err != nil {
				_ = pause.Wait(l.ctx)
				continue
			}
			_, _, _ = conn.WriteMsgUnix([]byte{0}, rights, nil) // an error just means that the runtime has exited
			_ = conn.Close()
		}
	})
	return nil
}
