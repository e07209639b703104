package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/mezzo-cluster/mezzo/test/leak"
)

// peer is another system that does the same work as Mezzo, for comparison.
type peer struct {
	program string // the peer's command-line client
	dir     string
	env     []string
	daemon  *exec.Cmd
}

// isolate moves the benchmark into new namespaces, so that a peer can't reach any network or leave cgroups and files
// behind. It re-executes the program, so call it first.
func isolate() error {
	leak.OwnNetwork()
	interfaces, err := net.Interfaces()
	for _, i := range interfaces { // double-check, because OwnNetwork trusts an environment variable
		if i.Flags&(net.FlagUp|net.FlagLoopback) == net.FlagUp {
			return fmt.Errorf("this benchmark needs a network with only loopback, but %s is up", i.Name)
		}
	}
	if err == nil {
		leak.Contain()
	}
	return err
}

// withPeer starts a peer, calls the callback, and stops the peer.
func (c *defaultCluster) withPeer(program, script string, measure func(*peer) ([]figure, error)) ([]figure, error) {
	p, err := c.startPeer(program, script)
	if err != nil {
		return nil, err
	}
	figures, err := measure(p)
	return figures, p.stop(err)
}

// startPeer runs the script that starts a peer's daemons, in a new PID namespace with an empty /run. The script's argument is the number
// of tasks that must fit. The program argument is the path of the peer's client, relative to the download folder of scripts/deps.
func (c *defaultCluster) startPeer(program, script string) (*peer, error) {
	cache, err := os.UserCacheDir()
	p := &peer{program: filepath.Join(cache, "mezzo-test", program), dir: filepath.Join(c.dir, "peer")}
	if _, missing := os.Stat(p.program); cmp.Or(err, missing) != nil {
		return nil, fmt.Errorf("find the peer: %w (run scripts/deps benchmarks)", cmp.Or(err, missing))
	}
	path := fmt.Sprintf("PATH=%s:%[1]s/../sbin:%s", filepath.Dir(p.program), os.Getenv("PATH"))
	p.env = []string{path, "HOME=" + p.dir, "TMPDIR=" + p.dir, "DOCKER_HOST=unix://" + p.dir + "/docker.sock"}
	script = "exec >log 2>&1; mount -t proc proc /proc; mount -t tmpfs tmpfs /run\n" + script
	p.daemon = exec.Command("sh", "-ec", script, "peer", strconv.Itoa(c.tasks))
	p.daemon.Dir, p.daemon.Env = p.dir, p.env
	p.daemon.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS}
	if err := os.Mkdir(p.dir, 0o755); err != nil {
		return nil, err
	}
	return p, p.daemon.Start()
}

// stop kills the peer's processes, which also removes its mounts. If given an error, it returns that error with the tail of the peer's log.
func (p *peer) stop(failure error) error {
	_, _ = p.daemon.Process.Kill(), p.daemon.Wait()
	if failure == nil {
		return nil
	}
	log, err := os.ReadFile(filepath.Join(p.dir, "log"))
	return errors.Join(fmt.Errorf("%w\nthe peer's log:\n%s", failure, log[max(0, len(log)-2000):]), err)
}

func (p *peer) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, p.program, args...)
	cmd.Env = p.env
	return cmd
}

// await retries a command of the peer's client until it succeeds and prints something. It returns the output.
func (p *peer) await(ctx context.Context, args ...string) (text string, err error) {
	err = retry(ctx, func() error {
		out, err := p.command(ctx, args...).CombinedOutput()
		if text = strings.TrimSpace(string(out)); err != nil || text == "" {
			return fmt.Errorf("the peer isn't ready: %q printed %q", args, out)
		}
		return nil
	})
	return text, err
}
