// Package migrate converts the flags, ACLs and credentials of a Mesos master or agent to a configuration for Mezzo, and
// reports what becomes of each flag. It runs nothing that it reads, and changes none of Mesos's files. It also copies the [State] of a
// running master.
//
// It may import host/client, the SDK and internal/sys/ownfolder, and only the command line imports it.
package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"

	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
)

// Options say what to migrate.
type Options struct {
	// Daemon is "master" or "agent".
	Daemon string
	// Root is the folder that stands for / when Mesos's files are read.
	Root string
	// Environ and Args are Mesos's environment and command line.
	Environ, Args []string
	// EnvironmentFiles are in systemd's format, below Root. They're read after those that Mesos's service names.
	EnvironmentFiles []string
	// Hostname is advertised if the flags have no address.
	Hostname string
	// Masters replace the masters in an agent's flags.
	Masters []string
	// Dir is the absolute path of the folder for the result.
	Dir string
}

// Migration is a converted configuration that hasn't been written yet.
type Migration struct {
	Report Report

	options Options
	rules   map[string]rule
	flags   map[string]flag
	hcl     *hclwrite.File
	files   map[string]file // by their paths in Dir
}

type file struct {
	content []byte
	mode    fs.FileMode
}

// New reads and converts Mesos's configuration. What is wrong with it becomes a Mistake in the report.
func New(o Options) (*Migration, error) {
	m := &Migration{options: o, rules: rulesOf(o.Daemon), flags: map[string]flag{}, hcl: hclwrite.NewEmptyFile(), files: map[string]file{}}
	if m.read(); len(m.flags) == 0 && len(m.Report) == 0 {
		return nil, fmt.Errorf("found no flags of a Mesos %s in %s or in the environment; pass its command line after --", o.Daemon, m.path("/etc"))
	}
	m.listen()
	m.hostname()
	if o.Daemon == "master" {
		m.master()
	} else {
		m.agent()
	}
	m.secure()
	for _, name := range slices.Sorted(maps.Keys(m.flags)) {
		m.convert(name)
	}
	m.stopTimeout()
	m.limits()
	slices.SortStableFunc(m.Report, func(a, b Item) int {
		return cmp.Compare(slices.Index(outcomes, a.Outcome), slices.Index(outcomes, b.Outcome))
	})
	return m, nil
}

// Config returns the path of the configuration file that Write creates.
func (m *Migration) Config() string { return filepath.Join(m.options.Dir, m.options.Daemon+".hcl") }

// Write writes the configuration, the files that it refers to, and the report. It writes nothing if one of them exists, or
// if there is a mistake: a misspelled flag may have been meant to protect something.
func (m *Migration) Write() error {
	if slices.ContainsFunc(m.Report, func(i Item) bool { return i.Outcome == Mistake }) {
		return errors.New("nothing was written: correct the mistakes in the report, or work on a copy of the files with --root")
	}
	m.files[filepath.Base(m.Config())] = file{m.text(), 0o600} // some flags contain secrets
	m.add("report.txt", []byte(m.Report.String()), 0o644)
	if err := ownfolder.Make("the configuration's folder", m.options.Dir, 0o755); err != nil { // another user could replace the files
		return err
	}
	for name := range m.files {
		if path := filepath.Join(m.options.Dir, name); exists(path) {
			return fmt.Errorf("nothing was written, because %s exists; choose another folder", path)
		}
	}
	for name, f := range m.files {
		path := filepath.Join(m.options.Dir, name)
		if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, f.content, f.mode)); err != nil {
			return fmt.Errorf("write the configuration: %w", err)
		}
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// add adds a file and returns its path. A master's and an agent's files can share a folder.
func (m *Migration) add(name string, content []byte, mode fs.FileMode) string {
	name = m.options.Daemon + "-" + name
	m.files[name] = file{content, mode}
	return filepath.Join(m.options.Dir, name)
}

func (m *Migration) value(name string) string { return m.flags[name].value }

// on reports whether one of the flags is true.
func (m *Migration) on(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return m.value(name) == "true" || m.value(name) == "1" })
}

// items returns the parts of a flag that is a list.
func (m *Migration) items(name string) []string { return split(m.value(name), ",") }

func split(text, separators string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(separators, r) })
}
