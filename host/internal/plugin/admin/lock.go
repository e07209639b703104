package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/mezzo-cluster/mezzo/host/internal/artifact"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/process"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

// ValidateOffline checks the plugins' config blocks against the lock file, without the plugins. It can't find errors
// that only a plugin knows about, such as a policy that doesn't compile. A plugin whose version comes from the cluster's file
// is checked against its signed statement instead.
func ValidateOffline(ctx context.Context, s *config.Settings) (checked int, err error) {
	specs, err := AllSpecs(s)
	if err != nil {
		return 0, err
	}
	var errs []error
	for _, spec := range specs {
		errs = append(errs, checkSchema(ctx, s, spec))
	}
	return len(specs), errors.Join(errs...)
}

func checkSchema(ctx context.Context, s *config.Settings, spec plugin.Spec) error {
	if spec.Source != nil && spec.Source.SignatureOnly {
		return checkSigned(ctx, spec)
	}
	locked, err := s.Locked(spec.Kind, spec.Name)
	if err != nil {
		return fmt.Errorf("%s: %w", spec, err)
	}
	return plugin.CheckOffline(spec, plugin.Description{
		Name: locked.Name, Version: locked.Version, Kinds: []string{spec.Kind}, Services: locked.Services,
		Capabilities: locked.Capabilities, Schema: locked.Schema, SHA256: locked.SHA256,
	})
}

// checkSigned checks a plugin against its vendor's signed statement, which must have a program for this machine.
func checkSigned(ctx context.Context, spec plugin.Spec) error {
	d, st, err := describeSigned(ctx, spec)
	if err == nil {
		_, err = st.Choose(artifact.Machine)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", spec, err)
	}
	return plugin.CheckOffline(spec, *d)
}

// CheckPrograms is like ValidateOffline, but also checks that this machine has or can fetch each plugin's program. It starts none.
func CheckPrograms(ctx context.Context, s *config.Settings) error {
	specs, err := AllSpecs(s)
	errs := []error{err}
	for _, spec := range specs {
		errs = append(errs, checkProgram(ctx, s, spec))
	}
	return errors.Join(errs...)
}

func checkProgram(ctx context.Context, s *config.Settings, spec plugin.Spec) error {
	if spec.Source != nil {
		return checkSigned(ctx, spec)
	}
	binary, err := process.OpenBinary(spec.Binary, spec.SHA256)
	if err != nil {
		return fmt.Errorf("%s: %w", spec, err)
	}
	defer binary.Close()
	if locked, _ := s.Locked(spec.Kind, spec.Name); locked.SHA256 != spec.SHA256 {
		return nil // the block has a checksum of its own, and only the program knows its schema
	}
	return checkSchema(ctx, s, spec)
}

// Lock returns the descriptions of a configuration's plugins for the lock file. A plugin with a source is described by its vendor's
// signed statement. A local plugin is started and asked to describe itself. If a plugin block has a checksum, the program must match it.
func Lock(ctx context.Context, s *config.Settings) (config.Lock, error) {
	specs, err := AllSpecs(s)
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
	dir, err := orOwnFolder(pluginDir(s))
	if err != nil {
		return err
	}
	files, err := os.ReadDir(dir)
	for _, file := range files {
		kindName, name, _ := strings.Cut(strings.TrimSuffix(file.Name(), ".exe"), "-")
		k, _ := kind.Find(kindName)
		key, usable := config.LockKey(kindName, name), k.Master && s.Master != nil || k.Agent && s.Agent != nil
		if _, done := lock.Plugins[key]; done || !usable || strings.Contains(name, ".") {
			continue
		}
		// A program that fails here stays unlocked, which is reported when a configuration names it.
		if locked, err := Describe(ctx, plugin.Spec{Kind: kindName, Name: name, Binary: filepath.Join(dir, file.Name())}); err == nil {
			lock.Plugins[key] = locked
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
	spec.Source.Registry.DockerConfig = cmp.Or(spec.Source.Registry.DockerConfig, artifact.OwnCredentials())
	d, st, err := describeSigned(ctx, spec)
	if err != nil {
		return nil, nil, err
	}
	return d, st.Platforms, nil
}

func describeSigned(ctx context.Context, spec plugin.Spec) (*plugin.Description, *artifact.Statement, error) {
	st, err := spec.Source.Statement(ctx, spec.Version)
	if err != nil {
		return nil, nil, fmt.Errorf("fetch %w", err)
	}
	d := &plugin.Description{
		Name: st.Name, Version: st.Version, Kinds: st.Kinds, Services: st.Services, Capabilities: st.Capabilities, Schema: &pluginv1.Block{},
	}
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(st.Schema, d.Schema); err != nil {
		return nil, nil, fmt.Errorf("read its schema: %w", err)
	}
	return d, st, nil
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
		if err = errors.Join(err, os.WriteFile(spec.Binary, content, 0o600), os.Chmod(spec.Binary, 0o755)); err != nil { //nolint:gosec // a program
			return nil, err
		}
	}
	d, err := plugin.Inspect(ctx, plugin.Options{}, spec)
	if err != nil {
		return nil, fmt.Errorf("%w\nLocking runs it without privileges. If it needs them and you trust it, set sha256 in its block", err)
	}
	return d, nil
}
