package machine

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/network"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// RestoreOptions describe a cluster that starts from a backup.
type RestoreOptions struct {
	Options
	Source

	// Name is the name of the caller's saved login. By default, it's the address.
	Name string
	// Create creates the registry of a stopped master.
	Create func(conf *config.Master, log *slog.Logger, content registry.Snapshot) error
}

// Restore is like Init, but recreates the cluster from a backup, with this machine as its only master.
func (m *Machine) Restore(ctx context.Context, o RestoreOptions) error {
	backup, err := o.open()
	if err != nil {
		return fmt.Errorf("%w. Nothing changed", err)
	}
	o.brought = []string{m.secretFile()}
	if own, _ := os.ReadFile(m.keyFile()); bytes.Equal(own, backup.key) { // ignore the error: most machines have no key file yet
		o.brought = append(o.brought, m.keyFile())
	}
	return m.setUp(ctx, o.Options, restoring{m, o, backup})
}

type restoring struct {
	*Machine
	RestoreOptions

	backup *opened
}

func (s restoring) plan(ctx context.Context, r *record) (err error) {
	r.Kind, r.Origin, r.Port = MasterKind, byInit, cmp.Or(r.Port, s.backup.port(), DefaultPort)
	r.Restored = s.backup.Taken
	if r.Fingerprint, err = s.backup.fingerprint(); err != nil {
		return err
	}
	s.chooseAddress(ctx, r)
	if err := cmp.Or(checkAddress(r), certificate.Machine(r.hosts()).Check()); err != nil {
		return err
	}
	r.Masters = []string{r.at(masterPort)}
	return s.joinNetwork(ctx, r, s.backup.State.Documents.All[network.Key().String()].Data)
}

func (s restoring) resume(r *record) error {
	fingerprint, err := s.backup.fingerprint()
	switch {
	case err != nil:
		return err
	case fingerprint == r.Fingerprint && r.Restored.Equal(s.backup.Taken):
		return nil
	case fingerprint == r.Fingerprint && !r.Restored.IsZero() && r.State == preparing: // safe to switch backups: no daemon has started yet
		r.Restored = s.backup.Taken
		return nil
	}
	return fmt.Errorf("this machine already belongs to the cluster at %s. Nothing changed. To start its daemons, run %s. "+
		"To restore the backup, use a new machine, or see docs/manual-backup.md for how to restore in place", r.Masters[0], s.command("join"))
}

// prepare fills the machine's folders from the backup, after discarding any earlier attempt.
func (s restoring) prepare(ctx context.Context, r *record) error {
	if err := s.discardAttempt(); err != nil {
		return err
	}
	if err := s.fill(ctx, r); err != nil {
		return errors.Join(fmt.Errorf("%w. When that is fixed, run this command again. To give up, run %s", err, s.command("leave")), s.discardAttempt())
	}
	return nil
}

// discardAttempt deletes what an earlier attempt copied from the backup. Deleting is safe, because no daemon has added
// to that data. Setting it aside instead could fill the disk.
func (s restoring) discardAttempt() error {
	for _, dir := range []string{s.dataDir(master), s.dataDir(scheduler)} {
		entries, _ := dataIn(dir) // on the first attempt, the folder doesn't exist
		for _, e := range entries {
			if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
				return fmt.Errorf("remove an unfinished restore: %w", err)
			}
		}
	}
	return nil
}

func (s restoring) fill(ctx context.Context, r *record) error {
	if err := writeFile(s.keyFile(), s.backup.key, 0o600); err != nil {
		return err
	}
	if err := bootstrap.Refound(s.identity(r), s.backup.ca); err != nil {
		return err
	}
	if err := s.configure(ctx, r); err != nil {
		return err
	}
	settings, err := config.Load(s.configFile(master))
	if err != nil {
		return err
	}
	s.backup.moveTo(r, time.Now())
	if err := s.retireFormerAgents(r); err != nil {
		return err
	}
	if err := s.Create(settings.Master, slog.New(slog.DiscardHandler), s.backup.Snapshot); err != nil {
		return fmt.Errorf("restore the registry: %w", err)
	}
	if err := s.runProgram(ctx, "mezzo-jobs", "job", "scheduler", "restore", "--", s.configFile(scheduler), cmp.Or(s.JobsFile, s.File)); err != nil {
		return fmt.Errorf("restore the jobs: %w", err)
	}
	return nil
}

// retireFormerAgents marks this machine's former agents as gone. They will never return, so the master shouldn't wait for them.
func (s restoring) retireFormerAgents(r *record) error {
	for _, former := range s.formerAgents() {
		if !s.wasInCluster(former, r) || hasTasksIn(former.dir) {
			continue
		}
		ids, _ := os.ReadDir(filepath.Join(former.dir, "slaves")) // an agent that had no task has no such folder
		for _, id := range ids {
			if _, known := s.backup.State.Certificates[id.Name()]; !known {
				continue
			}
			if err := s.backup.State.Apply(registry.MarkGone{ID: id.Name(), At: time.Now()}); err != nil {
				return err
			}
		}
	}
	return nil
}

// runProgram runs one of Mezzo's programs. If the program fails, the returned error holds the message that it printed.
func (m *Machine) runProgram(ctx context.Context, name string, arguments ...string) error {
	cmd := exec.CommandContext(ctx, config.Program(m.programs, name), arguments...)
	cmd.Env, cmd.SysProcAttr = withoutLogin(os.Environ()), childAttributes() // dies if this process is killed
	out, err := cmd.CombinedOutput()
	if err == nil || len(out) == 0 {
		return err
	}
	return errors.New(strings.TrimSuffix(cmp.Or(lastError(out), string(bytes.TrimSpace(out))), "; "))
}

// finish adds the backup's time and agents to result. If the operator has restored the administrator's secret file,
// finish also signs the user in.
func (s restoring) finish(ctx context.Context, r *record, result *Result) error {
	result.Restored, result.Agents = r.Restored, s.backup.hostnames()
	if secret, err := readLine(s.secretFile()); err == nil {
		s.signIn(ctx, r, cmp.Or(s.Name, r.Address), Admin, secret)
	}
	return nil
}

func (o *opened) hostnames() []string {
	names := slices.Collect(maps.Values(o.State.Hostnames))
	for _, a := range o.State.Agents {
		info := &mesos.AgentInfo{}
		if proto.Unmarshal(a.Info, info) == nil {
			names = append(names, info.GetHostname())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
