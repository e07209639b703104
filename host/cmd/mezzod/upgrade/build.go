package upgrade

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"

	"golang.org/x/mod/semver"

	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/jobsconfig"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/machine"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/pluginlock"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/durable"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/runstore"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/admin"
	"github.com/mezzo-cluster/mezzo/internal/encoding/jsonfile"
	"github.com/mezzo-cluster/mezzo/internal/version"
)

// build has a program for each kind of daemon that a machine runs.
type build map[string]program

// program is the version of a daemon, and those of the formats in which it stores data.
type program struct {
	Version string
	Formats []int
}

// describe returns the build that this process belongs to.
func describe(ctx context.Context, m *machine.Machine) (build, error) {
	b := build{fleet.AgentKind: {version.Mezzo(), []int{durable.FormatVersion, record.FormatVersion, runstore.FormatVersion}}}
	if kind, err := m.Kind(); kind != machine.MasterKind {
		return b, err
	}
	jobs, err := jobsconfig.Inspect(ctx, filepath.Join(m.ConfigDir(), "jobs.hcl"))
	b[fleet.MasterKind] = program{version.Mezzo(), []int{registry.FormatVersion}}
	b[fleet.SchedulerKind] = program{jobs.Version, []int{jobs.Format}}
	return b, err
}

// afterTag matches the end of a version such as v0.4.0-3-gabc1234, which semver would put before v0.4.0.
var afterTag = regexp.MustCompile(`(-\d+-g[0-9a-f]+)?(-dirty)?$`)

// checkNewer refuses to go to an older release, which needs the opposite order, and perhaps a backup.
func checkNewer(from, to string) error {
	if semver.Compare(afterTag.ReplaceAllString(to, ""), afterTag.ReplaceAllString(from, "")) < 0 {
		return fmt.Errorf("%s is older than %s, which the machine runs; to go back, see docs/upgrade.md#roll-back", to, from)
	}
	return nil
}

// installation is the folder and the version of a machine's programs.
type installation struct{ Programs, Version string }

// check runs in the unpacked package, so it's the new release that loads the configuration, and that stages the lock files.
func check(ctx context.Context, m *machine.Machine, old installation) (build, error) {
	if err := version.CheckPeer("the machine", old.Version); err != nil {
		return nil, err
	}
	for _, file := range lockedFiles(m) {
		lock, err := relock(ctx, file, old.Programs, m.Programs())
		if err != nil {
			return nil, err
		}
		written, err := lock.Write(file + newEnding)
		if err == nil {
			err = os.Rename(written, config.LockPath(file)+newEnding)
		}
		if err != nil {
			return nil, err
		}
	}
	return describe(ctx, m)
}

// relock pins the plugins of the package. All others keep their entries, so that no upgrade approves a vendor's program.
func relock(ctx context.Context, file, installed, unpacked string) (*config.Lock, error) {
	s, err := config.LoadUnlocked(file)
	if err != nil {
		return nil, err
	}
	var old config.Lock
	specs, err := admin.AllSpecs(s)
	if err := errors.Join(err, jsonfile.Read(config.LockPath(file), &old)); err != nil {
		return nil, err
	}
	s.Plugins = nil // Lock then pins all that are in the package
	shipped, err := pluginlock.Lock(ctx, s)
	if err != nil {
		return nil, err
	}
	lock := &config.Lock{Plugins: maps.Clone(old.Plugins)}
	if dir, _ := admin.PluginDir(s); dir == unpacked {
		maps.Copy(lock.Plugins, shipped.Plugins)
	}
	for _, spec := range specs {
		key, dir := config.LockKey(spec.Kind, spec.Name), filepath.Dir(spec.Binary)
		spec.Binary = filepath.Join(unpacked, filepath.Base(spec.Binary))
		if (dir == unpacked || dir == installed) && exists(spec.Binary) {
			if lock.Plugins[key], err = pluginlock.Describe(ctx, spec); err != nil {
				return nil, fmt.Errorf("%s: %w", spec, err)
			}
		} else if entry, pinned := old.Plugins[key]; pinned {
			lock.Plugins[key] = entry
		}
	}
	return lock, nil
}
