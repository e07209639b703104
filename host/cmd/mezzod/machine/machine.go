// Package machine makes this machine a member of a cluster, and takes machines out again. It implements `mezzo cluster
// init`, `join` and `leave`. It also backs a cluster up, restores it, and reconnects the machines that have survived.
//
// Each command may be killed at any moment, and then run again. So a command first runs all read-only checks, then
// saves its intent in the machine's record, and then takes idempotent steps. Whatever is in the way is renamed, never
// deleted.
//
// Only mezzod's commands import the package.
package machine

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
)

// The folders of an installed machine. The systemd units refer to these paths.
const (
	installedConfig = "/etc/mezzo"
	installedData   = "/var/lib/mezzo"
)

// Machine is the machine that this program runs on.
type Machine struct {
	// config is the folder for configuration and keys, and data has a subfolder for each daemon. With --dir, they're the same.
	config, data string
	// programs is the folder with Mezzo's programs.
	programs string
	log      io.Writer
	services services
}

// Open returns the machine whose files are in dir, or in the installed folders if dir is empty. It changes nothing.
func Open(dir string, log io.Writer) (*Machine, error) {
	if err := checkSystem(); err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find Mezzo's programs: %w", err)
	}
	m := &Machine{config: installedConfig, data: installedData, programs: filepath.Dir(self), log: log}
	if dir == "" {
		if !isRoot() {
			return nil, errors.New("this needs root: use sudo, or keep a machine in a folder of your own with --dir")
		}
		return m, nil
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, fmt.Errorf("find --dir: %w", err)
	}
	m.config, m.data = dir, dir
	return m, nil
}

func isRoot() bool { return os.Geteuid() == 0 }

func (m *Machine) installed() bool { return m.config == installedConfig && m.data == installedData }

func (m *Machine) configFile(d daemon) string { return filepath.Join(m.config, string(d)+".hcl") }
func (m *Machine) dataDir(d daemon) string    { return filepath.Join(m.data, string(d)) }
func (m *Machine) keyFile() string            { return filepath.Join(m.config, "cluster.key") }
func (m *Machine) secretFile() string         { return filepath.Join(m.config, "admin-secret") }

// tlsDir is in the data folder because the master writes renewed certificates there, and its systemd unit makes /etc read-only.
func (m *Machine) tlsDir() string { return filepath.Join(m.data, "tls") }

// identity says where the machine keeps its certificates, and which names they're for.
func (m *Machine) identity(r *record) bootstrap.Machine {
	return bootstrap.Machine{WorkDir: m.dataDir(agent), TLSDir: m.tlsDir(), KeyFile: m.keyFile(), Hosts: r.hosts()}
}

func (m *Machine) caFile(r *record) string {
	if r.Kind == MasterKind {
		return filepath.Join(m.tlsDir(), bootstrap.CAFile)
	}
	return bootstrap.AgentCAFile(m.dataDir(agent))
}

// command formats a `mezzo cluster` command to suggest in a message. It adds --dir and --foreground if this machine needs them.
func (m *Machine) command(arguments string) string {
	if !m.installed() {
		if arguments == "init" || arguments == "join" || strings.HasPrefix(arguments, "follow") {
			arguments += " --foreground"
		}
		arguments += " --dir " + m.config
	}
	return "`mezzo cluster " + arguments + "`"
}

func (m *Machine) say(format string, a ...any) { fmt.Fprintf(m.log, format+"\n", a...) }

// makeFolders creates the config and data folders. Tasks and plugins that run as other users must be able to traverse them.
func (m *Machine) makeFolders() error {
	for _, dir := range []string{m.config, m.data} {
		isNew := !exists(dir)
		if err := ownfolder.Make("the machine's folder", dir, 0o755); err != nil {
			return err
		}
		if !isNew {
			continue
		}
		if err := os.Chmod(dir, 0o755); err != nil { // override the umask
			return fmt.Errorf("create the machine's folder: %w", err)
		}
	}
	return nil
}

// lock keeps other commands from changing the machine until unlock is called. It locks the folder itself, so it leaves no file behind.
func (m *Machine) lock() (unlock func(), _ error) {
	folder, err := os.Open(m.config)
	if err != nil {
		return nil, fmt.Errorf("lock the machine's folder: %w", err)
	}
	if !tryLock(folder) {
		_ = folder.Close()
		return nil, errors.New("another `mezzo cluster` command is changing this machine; try again when it has ended")
	}
	return func() { _ = folder.Close() }, nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func writeFile(path string, data []byte, mode os.FileMode) error {
	if err := atomicfile.Write(path, data, mode); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
