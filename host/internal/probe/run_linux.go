package probe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// attemptTime is how long one attempt waits for an answer, and pause is the time between two attempts.
const attemptTime, pause = 3 * time.Second, 100 * time.Millisecond

// Run reads the Plan from the environment, tries its steps, and prints the Result.
func Run(ctx context.Context, out io.Writer) error {
	var plan Plan
	if err := json.Unmarshal([]byte(os.Getenv(PlanVariable)), &plan); err != nil {
		return fmt.Errorf("read the plan, which only mezzo doctor has: %w", err)
	}
	result := Result{UserNamespace: inUserNamespace()}
	var steps sync.WaitGroup
	steps.Go(func() { result.Volume = repeat(ctx, write, plan.Volume) })
	steps.Go(func() { result.Name = repeat(ctx, resolve, plan.NameVariable) })
	steps.Go(func() { result.Scheduler = repeat(ctx, connect, plan.Scheduler) })
	steps.Go(func() { result.Peer = repeat(ctx, reachPeer, plan.Peer) })
	steps.Wait()
	return json.NewEncoder(out).Encode(result)
}

// repeat retries a step for up to Patience. It returns the last error's message, or "" on success.
func repeat(ctx context.Context, step func(context.Context, string) error, target string) string {
	if target == "" {
		return ""
	}
	for began := time.Now(); ; time.Sleep(pause) {
		attempt, cancel := context.WithTimeout(ctx, attemptTime)
		err := step(attempt, target)
		cancel()
		if err == nil {
			return ""
		}
		if time.Since(began) > Patience {
			return err.Error()
		}
	}
}

func inUserNamespace() bool {
	mapping, err := os.ReadFile("/proc/self/uid_map")
	return err == nil && !slices.Equal(strings.Fields(string(mapping)), []string{"0", "0", "4294967295"})
}

func write(_ context.Context, folder string) error {
	return os.WriteFile(filepath.Join(folder, "probe"), []byte("written\n"), 0o600)
}

// resolve looks up the name in the given environment variable. It appends a dot, because otherwise the machine's search
// domains would send the query out of the cluster.
func resolve(ctx context.Context, variable string) error {
	_, err := net.DefaultResolver.LookupNetIP(ctx, "ip4", os.Getenv(variable)+".")
	return err
}

func connect(ctx context.Context, address string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

// reachPeer pings the peer, and then checks that a TCP connection is accepted or refused. A ping alone isn't enough,
// because some firewalls pass only pings. A refusal alone isn't enough either, because it could come from a firewall.
// The peer's kernel sends both replies, so it doesn't matter which release of Mezzo runs there.
func reachPeer(ctx context.Context, address string) error {
	if err := ping(ctx, address); err != nil {
		return fmt.Errorf("ping %s: %w", address, err)
	}
	if err := connect(ctx, net.JoinHostPort(address, "9")); !errors.Is(err, syscall.ECONNREFUSED) {
		return err
	}
	return nil
}

// ping uses an unprivileged ICMP socket. The kernel fills in the ID and the checksum, and delivers only replies.
func ping(ctx context.Context, address string) error {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, syscall.IPPROTO_ICMP)
	if err != nil {
		return err
	}
	socket := os.NewFile(uintptr(fd), "ping")
	defer socket.Close()
	conn, err := net.FilePacketConn(socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline) // it fails only after Close
	const echoRequest = 8
	packet := []byte{echoRequest, 0, 0, 0, 0, 0, 0, 0}
	if _, err := conn.WriteTo(packet, &net.UDPAddr{IP: net.ParseIP(address)}); err != nil {
		return errors.Unwrap(err) // strip the addresses from the error, because they'd misleadingly say UDP
	}
	if _, _, err := conn.ReadFrom(packet); err != nil {
		return errors.New("no answer")
	}
	return nil
}
