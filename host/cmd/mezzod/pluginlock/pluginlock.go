// Package pluginlock describes plugins for a lock file, which may mean starting them. Only mezzod's commands import it.
package pluginlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/admin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/process"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

// Lock returns the descriptions of a configuration's plugins for the lock file. A plugin with a source is described by its vendor's
// signed statement. A local plugin is started and asked to describe itself. If a plugin block has a checksum, the program must match it.
func Lock(ctx context.Context, s *config.Settings) (config.Lock, error) {
	specs, err := admin.AllSpecs(s)
	if err != nil {
		return config.Lock{}, err
	}
	lock := config.Lock{Plugins: map[string]config.Locked{}}
	for _, spec := range specs {
		if spec.Source != nil && spec.Source.SignatureOnly {
			continue
		}
		if lock.Plugins[config.LockKey(spec.Kind, spec.Name)], err = Describe(ctx, spec); err != nil {
			return lock, fmt.Errorf("%s: %w", spec, err)
		}
	}
	return lock, addUnused(ctx, s, lock)
}

// addUnused locks the other plugins in plugin_dir if the daemon follows the cluster's file, which can name any of them later.
func addUnused(ctx context.Context, s *config.Settings, lock config.Lock) error {
	if m, err := clusterfile.MemberOf(s.Files[0]); m == nil {
		return err
	}
	dir, err := admin.PluginDir(s)
	if err != nil {
		return err
	}
	files, err := os.ReadDir(dir)
	unused := map[string]*config.Locked{}
	var described sync.WaitGroup
	for _, file := range files {
		kindName, name, _ := strings.Cut(strings.TrimSuffix(file.Name(), ".exe"), "-")
		k, _ := kind.Find(kindName)
		key, usable := config.LockKey(kindName, name), k.Master && s.Master != nil || k.Agent && s.Agent != nil
		if _, done := lock.Plugins[key]; done || !usable || strings.Contains(name, ".") {
			continue
		}
		entry := &config.Locked{}
		unused[key] = entry
		described.Go(func() {
			if locked, err := Describe(ctx, plugin.Spec{Kind: kindName, Name: name, Binary: filepath.Join(dir, file.Name())}); err == nil {
				*entry = locked
			}
		})
	}
	described.Wait()
	for key, entry := range unused {
		if entry.SHA256 != "" { // a program that has failed stays unlocked, which is reported when a configuration names it
			lock.Plugins[key] = *entry
		}
	}
	return cmp.Or(err, ctx.Err())
}

// Describe returns a plugin's entry for a lock file.
func Describe(ctx context.Context, spec plugin.Spec) (config.Locked, error) {
	d, platforms, err := describe(ctx, spec)
	if err == nil {
		_, err = spec.Service(*d)
	}
	if err != nil {
		return config.Locked{}, err
	}
	return config.Locked{
		SHA256: d.SHA256, Platforms: platforms, Name: d.Name, Version: d.Version,
		Services: d.Services, Capabilities: d.Capabilities, Schema: d.Schema,
	}, config.CheckSchema(d.Schema)
}

// describe returns a plugin's description. If the plugin has a source, it also returns the checksum for each platform.
func describe(ctx context.Context, spec plugin.Spec) (d *plugin.Description, platforms map[string]string, err error) {
	if spec.Source == nil {
		d, err = inspect(ctx, spec)
		return d, nil, err
	}
	spec.Source.Registry.DockerConfig = cmp.Or(spec.Source.Registry.DockerConfig, OwnCredentials())
	d, st, err := admin.DescribeSigned(ctx, spec)
	if err != nil {
		return nil, nil, err
	}
	return d, st.Platforms, nil
}

// inspect asks a local program to describe itself. If we're root and the plugin's block has no checksum, the program
// runs as an unprivileged dynamic user.
func inspect(ctx context.Context, spec plugin.Spec) (*plugin.Description, error) {
	info, err := os.Stat(spec.Binary)
	if spec.SHA256 != "" || !process.HasDynamicUsers() {
		return plugin.Inspect(ctx, plugin.Options{}, spec)
	}
	spec.User, spec.Group = process.Dynamic, ""
	if err != nil || !info.Mode().IsRegular() || info.Mode()&0o111 == 0 {
		return plugin.Inspect(ctx, plugin.Options{}, spec) // Inspect explains what is wrong with the file
	}
	// Run a copy of the program if the dynamic user can't execute the original, or if the original is setuid or setgid.
	if info.Mode()&0o005 != 0o005 || info.Mode()&(os.ModeSetuid|os.ModeSetgid) != 0 {
		dir, err := os.MkdirTemp("", "mezzo-lock-")
		if err != nil {
			return nil, err
		}
		defer os.RemoveAll(dir)
		content, err := os.ReadFile(spec.Binary)
		spec.Binary = filepath.Join(dir, filepath.Base(spec.Binary))
		// A child that inherited the open file would keep it from being executed.
		syscall.ForkLock.RLock()
		err = errors.Join(err, os.WriteFile(spec.Binary, content, 0o600), os.Chmod(spec.Binary, 0o755)) //nolint:gosec // a program
		syscall.ForkLock.RUnlock()
		if err != nil {
			return nil, err
		}
	}
	d, err := plugin.Inspect(ctx, plugin.Options{}, spec)
	if err != nil {
		return nil, fmt.Errorf("%w\nLocking runs it without privileges. If it needs them and you trust it, set sha256 in its block", err)
	}
	return d, nil
}

// OwnCredentials returns the path of the file that `docker login` writes for this user, or "" if there is none.
func OwnCredentials() string {
	dir := os.Getenv("DOCKER_CONFIG")
	if home, err := os.UserHomeDir(); dir == "" && err == nil {
		dir = filepath.Join(home, ".docker")
	}
	file, _ := filepath.Abs(filepath.Join(dir, "config.json"))
	if _, err := os.Stat(file); dir == "" || err != nil {
		return ""
	}
	return file
}
