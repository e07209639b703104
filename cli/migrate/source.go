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

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
)

// flag is the value of a flag or a variable, and where it is set.
type flag struct{ value, from string }

// oldNames are the names that Mesos still accepts, besides those with "slave" for "agent".
var oldNames = map[string]string{
	"authenticate": "authenticate_frameworks", "authenticate_http": "authenticate_http_readwrite", "user_sorter": "role_sorter",
	"executor_secret_key": "jwt_secret_key", "allowed_capabilities": "effective_capabilities",
}

// packageVariables are the variables in /etc/default that Mesos's packages turn into flags.
var packageVariables = map[string]map[string]string{
	"master": {"IP": "ip", "LOGS": "log_dir", "ZK": "zk", "PORT": "port", "CLUSTER": "cluster"},
	"agent":  {"IP": "ip", "LOGS": "log_dir", "MASTER": "master", "ISOLATION": "isolation"},
}

// read collects the flags. As in Mesos, later sources take precedence.
func (m *Migration) read() {
	names := []string{"mesos-" + m.options.Daemon}
	if m.options.Daemon == "agent" {
		names = []string{"mesos-slave", "mesos-agent"}
	}
	variables := map[string]flag{}
	for _, entry := range m.options.Environ {
		if name, value, _ := strings.Cut(entry, "="); ofMesos(name) {
			variables[name] = flag{value, "environment"}
		}
	}
	m.readServices(names, variables)
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		m.takeVariable(name, variables[name])
	}
	for variable, name := range packageVariables[m.options.Daemon] {
		if variables[variable].value != "" {
			m.take(name, variables[variable])
		}
	}
	for _, name := range names {
		m.readFolder("/etc/" + name)
	}
	for i, arg := range m.options.Args {
		if rest, ok := strings.CutPrefix(arg, "--"); ok {
			m.takeArgument(rest, "command line")
		} else {
			m.failed(fmt.Sprint("argument ", i+1), "command line", errors.New("Mesos's flags have the form --name=value")) //nolint:staticcheck // a name
		}
	}
}

func ofMesos(variable string) bool {
	return strings.HasPrefix(variable, "MESOS_") || strings.HasPrefix(variable, "LIBPROCESS_")
}

// takeVariable skips what isn't a flag of this daemon, as Mesos does, unless it looks like a typo.
func (m *Migration) takeVariable(variable string, f flag) {
	name, ok := strings.CutPrefix(strings.ToLower(variable), "mesos_")
	_, own := m.rules[currentName(name)]
	_, others := rulesOf(map[string]string{"master": "agent", "agent": "master"}[m.options.Daemon])[currentName(name)]
	switch {
	case strings.HasPrefix(variable, "LIBPROCESS_"):
		m.flags[variable] = f
	case ok && (own || !others && m.meant(name) != ""):
		m.take(name, f)
	case ok:
		m.say(Changed, variable, "left out, because it isn't a flag of a Mesos %s", m.options.Daemon)
	}
}

func currentName(name string) string {
	return cmp.Or(oldNames[name], strings.ReplaceAll(name, "slave", "agent"))
}

func (m *Migration) meant(name string) string {
	return display.Suggest(name, slices.Sorted(maps.Keys(m.rules)))
}

func (m *Migration) takeArgument(arg, from string) {
	name, value, ok := strings.Cut(arg, "=")
	if !ok {
		name = strings.TrimPrefix(arg, "no-")
		value = fmt.Sprint(name == arg)
	}
	m.take(name, flag{value, from})
}

func (m *Migration) take(given string, f flag) {
	name := currentName(strings.ToLower(given))
	r, ok := m.rules[name]
	if !ok {
		m.failed(given, f.from, fmt.Errorf("a Mesos %s has no such flag%s", m.options.Daemon, m.meant(name)))
		return
	}
	var err error
	if path, ok := strings.CutPrefix(f.value, "file://"); ok && r.convert != nil || r.document && strings.HasPrefix(path, "/") {
		f.value, err = m.readFile(path)
	}
	if err == nil && r.document && f.value == "" {
		err = errors.New("it's empty")
	}
	if !m.failed(name, f.from, err) {
		m.flags[name] = f
	}
}

// readFolder reads a folder with a file for each flag. A question mark begins the name of a flag without a value.
func (m *Migration) readFolder(folder string) {
	entries, err := m.list(folder)
	if errors.Is(err, fs.ErrNotExist) || m.failed("", folder, err) {
		return
	}
	for _, name := range entries {
		path, read := folder+"/"+name, m.readFile
		if info, err := m.stat(path); err == nil && info.IsDir() {
			if read = m.readPairs; name != "attributes" && name != "resources" {
				continue
			}
		}
		if arg, ok := strings.CutPrefix(name, "?"); ok {
			m.takeArgument(arg, path)
		} else if value, err := read(path); !m.failed(name, path, err) {
			m.take(name, flag{value, path})
		}
	}
}

// readPairs reads a folder with a file for each attribute or resource.
func (m *Migration) readPairs(folder string) (string, error) {
	var pairs []string
	names, err := m.list(folder)
	for _, name := range names {
		value, err := m.readFile(folder + "/" + name)
		if err != nil {
			return "", err
		}
		if value != "" {
			pairs = append(pairs, name+":"+value)
		}
	}
	return strings.Join(pairs, ";"), err
}

func (m *Migration) list(folder string) (names []string, _ error) {
	entries, err := os.ReadDir(m.path(folder))
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), ".") {
			names = append(names, e.Name())
		}
	}
	return names, err
}

func (m *Migration) path(path string) string { return filepath.Join(m.options.Root, path) }

func (m *Migration) stat(path string) (fs.FileInfo, error) { return os.Stat(m.path(path)) }

func (m *Migration) readFile(path string) (string, error) {
	if info, err := m.stat(path); err == nil && (!info.Mode().IsRegular() || info.Size() > 16<<20) {
		return "", fmt.Errorf("%s isn't a file of at most 16 MiB", path)
	}
	data, err := os.ReadFile(m.path(path))
	return strings.TrimRight(string(data), " \r\n"), err
}
