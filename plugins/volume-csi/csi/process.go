//go:build linux

package csi

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
)

// process is a driver that the plugin starts. It ends with the plugin.
type process struct {
	command  []string
	endpoint string
	socket   string
	logger   *slog.Logger

	mu      sync.Mutex
	running bool
}

// socketSuffix ends the names of the drivers' sockets.
const socketSuffix = ".csi"

// socketFolder returns the folder of the plugin's own socket, or "" without a host. The drivers' sockets are there too, because a socket
// needs an inode, and tasks can use up those of the data folder.
func socketFolder() string { return os.Getenv("PLUGIN_UNIX_SOCKET_DIR") }

// RemoveSockets removes the sockets of the drivers that the plugin has started. Call it when the plugin ends.
func RemoveSockets() {
	all, _ := os.ReadDir(socketFolder()) // the host removes what is left
	for _, e := range all {
		if strings.HasSuffix(e.Name(), socketSuffix) {
			_ = os.Remove(filepath.Join(socketFolder(), e.Name()))
		}
	}
}

// newProcess starts nothing yet.
func newProcess(name string, command []string, h sdk.Host) *process {
	sum := fnv.New32a() // paths of sockets must be short
	_, _ = io.WriteString(sum, name)
	socket := filepath.Join(cmp.Or(socketFolder(), h.DataDir), fmt.Sprintf("%08x", sum.Sum32())+socketSuffix)
	return &process{command: command, socket: socket, endpoint: "unix://" + socket, logger: h.Logger.With("driver", name)}
}

// start starts the driver, unless it's running, and waits for its socket. Otherwise, the first call would fail and be retried only after a
// pause.
func (p *process) start() error {
	if err := p.launch(); err != nil {
		return err
	}
	for begun := time.Now(); p.isRunning() && time.Since(begun) < greetTimeout; time.Sleep(5 * time.Millisecond) {
		if _, err := os.Stat(p.socket); err == nil {
			break
		}
	}
	return nil
}

func (p *process) isRunning() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.running
}

func (p *process) launch() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running {
		return nil
	}
	_ = os.Remove(p.socket) // of one that was killed
	started := make(chan error)
	go func() {
		// The kernel kills the driver when the thread that started it ends, so this thread does nothing else until then.
		runtime.LockOSThread()
		p.run(started)
	}()
	err := <-started
	p.running = err == nil
	return err
}

func (p *process) run(started chan<- error) {
	args := make([]string, len(p.command))
	for i, a := range p.command {
		args[i] = strings.ReplaceAll(a, "{endpoint}", p.endpoint)
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "CSI_ENDPOINT="+p.endpoint, "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, says, err := os.Pipe()
	if err == nil {
		cmd.Stdout, cmd.Stderr = says, says
		err = errors.Join(cmd.Start(), says.Close())
	}
	started <- err
	if err != nil {
		_ = out.Close() // nil after a failed Pipe, which is harmless
		return
	}
	p.logger.Info("CSI driver started", "pid", cmd.Process.Pid)
	go p.log(out)
	err = cmd.Wait()
	p.logger.Warn("CSI driver ended; it's started again when a volume needs it", "status", err)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running = false
}

// log logs what the driver prints, and what is printed by processes that it leaves behind. They may serve its mounts.
func (p *process) log(out io.ReadCloser) {
	defer out.Close() //nolint:errcheck // only read from
	for lines := bufio.NewReader(out); ; {
		line, _, err := lines.ReadLine()
		if err != nil {
			return
		}
		p.logger.Info("CSI driver says", "text", string(line))
	}
}
