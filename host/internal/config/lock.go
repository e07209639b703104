package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/mezzo-cluster/mezzo/host/internal/artifact"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

// The versions of the lock file's format. Any change needs a new version, even an addition. Files with another version are rejected.
// A file gets the lowest one that it can, so that earlier releases read it.
const (
	lockFormat        = 1
	lockFormatSources = 2 // adds Locked.Platforms
)

// Lock is the content of a lock file, which `mezzo plugin lock` writes next to a configuration. It has the checksum of
// each plugin, for plugin blocks without one. It also has the plugins' descriptions, so that their config blocks can be
// checked on machines without the plugins.
type Lock struct {
	Format int `json:"format"`
	// Plugins has a key "KIND NAME" for each plugin, see LockKey.
	Plugins map[string]Locked `json:"plugins"`
}

// Locked describes a plugin as it was when the lock file was written.
type Locked struct {
	// SHA256 is the program's checksum in lower-case hexadecimal. A plugin with a source has one for each of its Platforms instead.
	SHA256    string            `json:"sha256,omitempty"`
	Platforms map[string]string `json:"platforms,omitempty"`
	// Name and Version are from the plugin's own description.
	Name    string `json:"name"`
	Version string `json:"version"`
	// Services are the full names of its gRPC services. Capabilities are its optional features.
	Services     []string `json:"services"`
	Capabilities []string `json:"capabilities,omitempty"`
	// Schema describes its config block.
	Schema *pluginv1.Block `json:"-"`
}

// lockedFields is Locked without its methods, for encoding/json.
type lockedFields Locked

// lockedJSON is a Locked as it is in the file. The schema is in protobuf's JSON format, with the names in plugin.proto.
type lockedJSON struct {
	lockedFields
	Schema json.RawMessage `json:"schema"`
}

// MarshalJSON implements json.Marshaler.
func (l Locked) MarshalJSON() ([]byte, error) {
	schema, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(l.Schema)
	if err != nil {
		return nil, fmt.Errorf("encode the schema: %w", err)
	}
	return marshal(lockedJSON{lockedFields(l), schema})
}

// UnmarshalJSON implements json.Unmarshaler. Missing and unknown fields are errors.
func (l *Locked) UnmarshalJSON(data []byte) error {
	var in lockedJSON
	if err := unmarshal(data, &in); err != nil {
		return err
	}
	*l = Locked(in.lockedFields)
	l.Schema = &pluginv1.Block{}
	if len(in.Schema) == 0 {
		return errors.New("the schema is missing")
	}
	if err := protojson.Unmarshal(in.Schema, l.Schema); err != nil {
		return fmt.Errorf("the schema: %w", err)
	}
	return nil
}

// marshal is like json.MarshalIndent, but doesn't escape <, > and &, to keep the file readable.
func marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	err := e.Encode(v)
	return b.Bytes(), err
}

// unmarshal is like json.Unmarshal, but rejects unknown fields.
func unmarshal(data []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	return d.Decode(v)
}

// check returns an error if the entry is invalid.
func (l *Locked) check() error {
	p := Plugin{SHA256: l.SHA256}
	check := p.checkSHA256
	if l.Platforms != nil && l.SHA256 == "" {
		check = func() error { return artifact.CheckPlatforms(l.Platforms) }
	}
	if err := check(); err != nil {
		return err
	}
	l.SHA256 = p.SHA256
	if l.Name == "" || l.Version == "" {
		return errors.New("the name or the version is missing")
	}
	return CheckSchema(l.Schema)
}

// LockPath returns the path of a configuration's lock file. That of cluster.hcl is cluster.lock.json; that of a folder
// is mezzo.lock.json in the folder.
func LockPath(path string) string {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return filepath.Join(path, "mezzo.lock.json")
	}
	return strings.TrimSuffix(path, ".hcl") + ".lock.json"
}

// LockKey returns a plugin's key in Lock.Plugins.
func LockKey(kind, name string) string { return kind + " " + name }

// Write durably writes the lock file of a configuration and returns its path. The same lock always produces the same
// bytes.
func (l *Lock) Write(path string) (string, error) {
	l.Format = lockFormat
	for _, locked := range l.Plugins {
		if locked.Platforms != nil {
			l.Format = lockFormatSources
		}
	}
	data, err := marshal(l)
	if err != nil {
		return "", fmt.Errorf("encode lock file: %w", err)
	}
	file := LockPath(path)
	if err := atomicfile.Write(file, data, 0o644); err != nil {
		return "", fmt.Errorf("write lock file: %w", err)
	}
	return file, nil
}

// readLock reads the lock file of a configuration. Without a file, it returns an empty Lock.
func readLock(path string) (l Lock, err error) {
	file := LockPath(path)
	defer func() {
		if err != nil {
			err = fmt.Errorf("read lock file %s: %w; run `mezzo plugin lock %s` to write a new one", file, err, path)
		}
	}()
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return Lock{}, nil
	}
	if err != nil {
		return l, err
	}
	var version struct {
		Format int `json:"format"`
	}
	if err := json.Unmarshal(data, &version); err != nil {
		return l, err
	}
	if version.Format != lockFormat && version.Format != lockFormatSources {
		return l, fmt.Errorf("it has format %d, but this release needs format %d or %d", version.Format, lockFormat, lockFormatSources)
	}
	if err := unmarshal(data, &l); err != nil {
		return l, err
	}
	for key, locked := range l.Plugins {
		if err := locked.check(); err != nil {
			return l, fmt.Errorf("%s: %w", key, err)
		}
		l.Plugins[key] = locked
	}
	return l, nil
}

// pin reads the lock file and fills in the checksums that plugin blocks don't have.
func (s *Settings) pin(path string) (err error) {
	s.lockFile, s.lockCommand = LockPath(path), "`mezzo plugin lock "+path+"`"
	if s.lock, err = readLock(path); err != nil {
		return err
	}
	var diags hcl.Diagnostics
	var sources map[string][]byte
	for i := range s.Plugins {
		p := &s.Plugins[i]
		locked, ok := s.lock.Plugins[LockKey(p.Kind, p.Name)]
		switch {
		case !ok || p.Source != "" || locked.SHA256 == "" || p.SHA256 == locked.SHA256:
		case clusterfile.IsShared(p.config.places["sha256"]): // a change of the cluster's file doesn't rewrite the lock file
		case p.SHA256 == "":
			p.SHA256 = locked.SHA256
		default:
			sources = p.config.sources
			diags = append(diags, mistake(p.config.places["sha256"], "Two checksums", "The lock file %s has %s. Remove sha256 here, or correct it and run %s.",
				s.lockFile, locked.SHA256, s.lockCommand))
		}
	}
	return hclfile.NewError(diags, sources)
}

// KeepPins reads the lock file, if it's valid, into settings from LoadUnlocked. Only SourceOf uses it, so that a new lock file doesn't
// follow a tag that has moved.
func (s *Settings) KeepPins(path string) {
	if lock, err := readLock(path); err == nil {
		s.lock = lock
	}
}

// Locked returns the lock file's entry for a plugin. Without one, it returns an *[hclfile.Error] at the plugin's block.
func (s *Settings) Locked(kind, name string) (Locked, error) {
	locked, ok := s.lock.Plugins[LockKey(kind, name)]
	for _, p := range s.Plugins {
		switch {
		case p.Kind != kind || p.Name != name:
		case p.Source != "" && (locked.Platforms == nil || locked.Version != p.Version):
			return Locked{}, hclfile.NewError(hcl.Diagnostics{mistake(p.config.places["version"], "Version not locked",
				"It isn't in the lock file %s. Run %s.", s.lockFile, s.lockCommand)}, p.config.sources)
		case p.Source == "" && locked.SHA256 == "":
			return Locked{}, hclfile.NewError(hcl.Diagnostics{mistake(p.at, "Plugin not locked",
				"It isn't in the lock file %s. Run %s on a machine that has the plugin.", s.lockFile, s.lockCommand)}, p.config.sources)
		}
	}
	if ok {
		return locked, nil
	}
	return Locked{}, fmt.Errorf("there is no plugin %q %q", kind, name)
}
