package migrate

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// unitFolders are searched for systemd units. A file overrides files of the same name in earlier folders.
var unitFolders = []string{"/lib/systemd/system", "/usr/lib/systemd/system", "/run/systemd/system", "/etc/systemd/system"}

// unit holds the settings of a systemd service, which determine the service's environment variables.
type unit struct {
	// settings maps each setting's name to its values, in file order.
	settings map[string][]flag
}

// readUnit reads a service with its drop-in files. A service that doesn't exist has no settings.
func (m *Migration) readUnit(name string) unit {
	var main []string
	dropIns := map[string]string{}
	for _, folder := range unitFolders {
		if info, err := m.stat(folder + "/" + name); err == nil && info.Mode().IsRegular() { // read a masked unit too: it shows how Mesos ran
			main = []string{folder + "/" + name}
		}
		for _, file := range m.glob(folder + "/" + name + ".d/*.conf") {
			dropIns[path.Base(file)] = file
		}
	}
	for _, name := range slices.Sorted(maps.Keys(dropIns)) {
		main = append(main, dropIns[name])
	}
	u := unit{map[string][]flag{}}
	for _, file := range main {
		if text, err := m.readFile(file); !m.failed("", file, err) {
			u.add(text, file)
		}
	}
	return u
}

var unitComment = regexp.MustCompile(`(?m)^[ \t]*[#;].*\n?`)

func (u unit) add(text, from string) {
	section := ""
	for line := range strings.Lines(strings.ReplaceAll(unitComment.ReplaceAllString(text, ""), "\\\n", " ")) {
		name, value, _ := strings.Cut(line, "=")
		switch name, value = strings.TrimSpace(name), strings.TrimSpace(value); {
		case strings.HasPrefix(name, "["):
			section = name
		case section != "[Service]":
		case value == "":
			delete(u.settings, name)
		default:
			u.settings[name] = append(u.settings[name], flag{value, from})
		}
	}
}

// wrapped reports whether the service runs mesos-init-wrapper, which sources /etc/default/mesos* in a shell.
func (u unit) wrapped() bool {
	return slices.ContainsFunc(u.settings["ExecStart"], func(f flag) bool { return strings.Contains(f.value, "mesos-init-wrapper") })
}

// environmentFiles returns the files that match a service's EnvironmentFile= lines. A missing file is reported unless it's optional.
func (m *Migration) environmentFiles(u unit) (all []string) {
	for _, f := range u.settings["EnvironmentFile"] {
		pattern, optional := strings.CutPrefix(f.value, "-")
		found := m.glob(pattern)
		if strings.Contains(pattern, "%") {
			m.failed("EnvironmentFile", f.from, errSpecifier)
		} else if len(found) == 0 && !optional {
			m.failed("EnvironmentFile", f.from, fmt.Errorf("%s: %w", pattern, fs.ErrNotExist))
		}
		all = append(all, found...)
	}
	return all
}

func (m *Migration) glob(pattern string) (all []string) {
	found, _ := filepath.Glob(m.path(pattern)) // an invalid pattern matches nothing
	for _, file := range found {
		name, _ := filepath.Rel(m.path("/"), file)
		all = append(all, "/"+filepath.ToSlash(name))
	}
	return all
}

const quoted = `'[^']*'|"(?:[^"\\]|\\(?s:.))*"`

var (
	errSpecifier = errors.New("systemd's specifiers, such as %H, aren't replaced here; write the result")

	unitWord   = regexp.MustCompile(`(?:` + quoted + `|\\.|\S)+`)
	unitQuotes = regexp.MustCompile(quoted + `|\\.`)
	unitEscape = strings.NewReplacer(`\\`, `\`, `\"`, `"`, `\'`, `'`, `\s`, " ", `\t`, "\t", `\n`, "\n")
	specifier  = regexp.MustCompile(`%[A-Za-z]`)
)

func (m *Migration) readEnvironment(u unit, variables map[string]flag) {
	for _, f := range u.settings["Environment"] {
		for _, word := range unitWord.FindAllString(f.value, -1) {
			name, value, _ := strings.Cut(unitQuotes.ReplaceAllStringFunc(word, func(part string) string {
				if part[0] != '\\' {
					part = part[1 : len(part)-1]
				}
				return unitEscape.Replace(part)
			}), "=")
			if ofMesos(name) && specifier.MatchString(strings.ReplaceAll(value, "%%", "")) {
				m.failed(name, f.from, errSpecifier)
			}
			variables[name] = flag{strings.ReplaceAll(value, "%%", "%"), f.from}
		}
	}
}

// The syntax of an EnvironmentFile. Quotes count only at the start of a value, and nothing is expanded.
var (
	// fileEntry matches an assignment, and captures its name, its quoted parts and the rest of its value. It also matches any other line.
	fileEntry = regexp.MustCompile(`[ \t]*([A-Za-z_]\w*)[ \t]*=[ \t]*((?:(?:` + quoted + `)[ \t]*)*)((?:[^\\\r\n]|\\(?s:.))*)|[^\r\n]+`)

	quotedPart    = regexp.MustCompile(quoted)
	quotedEscape  = strings.NewReplacer("\\\n", "", `\\`, `\`, `\"`, `"`, "\\`", "`", `\$`, `$`)
	escapeOrSpace = regexp.MustCompile(`\\(?s:.)|[ \t]+$`)
)

// parseEnvironmentFile returns the variables in a file. Like systemd, it ignores lines that are neither assignments nor
// comments. The skipped result is the line number of the first ignored line, or 0 if no line was ignored.
func parseEnvironmentFile(text, file string) (variables map[string]flag, skipped int, err error) {
	variables = map[string]flag{}
	line, counted := 1, 0
	for _, at := range fileEntry.FindAllStringSubmatchIndex(text, -1) {
		line, counted = line+strings.Count(text[counted:at[0]], "\n"), at[0]
		if at[2] < 0 {
			if other := strings.TrimSpace(text[at[0]:at[1]]); skipped == 0 && other != "" && other[0] != '#' && other[0] != ';' {
				skipped = line
			}
			continue
		}
		rest := text[at[6]:at[7]]
		if strings.HasPrefix(rest, `"`) || strings.HasPrefix(rest, "'") { // systemd would take the rest of the file as the value
			return nil, 0, fmt.Errorf("line %d has no closing quote", line)
		}
		variables[text[at[2]:at[3]]] = flag{unquote(text[at[4]:at[5]], rest), fmt.Sprintf("%s:%d", file, line)}
	}
	return variables, skipped, nil
}

func unquote(inQuotes, rest string) string {
	var b strings.Builder
	for _, part := range quotedPart.FindAllString(inQuotes, -1) {
		if inner := part[1 : len(part)-1]; part[0] == '"' {
			b.WriteString(quotedEscape.Replace(inner))
		} else {
			b.WriteString(inner)
		}
	}
	return b.String() + escapeOrSpace.ReplaceAllStringFunc(rest, func(part string) string {
		if part[0] != '\\' {
			return ""
		}
		return strings.Trim(part[1:], "\r\n")
	})
}

func (m *Migration) readEnvironmentFile(file string, variables map[string]flag) {
	text, err := m.readFile(file)
	if m.failed("", file, err) {
		return
	}
	found, skipped, err := parseEnvironmentFile(text+"\n", file)
	if m.failed("", file, err) {
		return
	}
	if skipped > 0 {
		m.say(Changed, file, "lines that aren't NAME=VALUE, such as line %d, are ignored, as they are by systemd", skipped)
	}
	maps.Copy(variables, found)
}

// bareJSON matches an assignment of unquoted JSON. A shell would strip the double quotes inside the value, and break the JSON.
var bareJSON = regexp.MustCompile(`(?m)^\w+=[\[{]+"`)

// readDefaults reads a defaults file that no service refers to. It parses the file as a shell script, unless the file
// is only valid as a systemd EnvironmentFile.
func (m *Migration) readDefaults(file string, variables map[string]flag) {
	text, _ := m.readFile(file) // readVariables reports the error
	_, skipped, err := parseEnvironmentFile(text+"\n", file)
	if err == nil && skipped == 0 && !strings.ContainsAny(unitComment.ReplaceAllString(text, ""), "$`") {
		trial := &Migration{options: m.options}
		if trial.readVariables(file, map[string]flag{}); text != "" && len(trial.Report) > 0 || bareJSON.MatchString(text) {
			m.say(Carried, file, "read as systemd reads an EnvironmentFile, because it isn't a shell script")
			m.readEnvironmentFile(file, variables)
			return
		}
	}
	m.readVariables(file, variables)
}

// readServices reads the environment variables that the named services get from systemd and from /etc/default.
func (m *Migration) readServices(names []string, variables map[string]flag) {
	var u unit
	for _, name := range names {
		if found := m.readUnit(name + ".service"); len(found.settings) > 0 {
			u = found
		}
	}
	files := slices.Concat(m.environmentFiles(u), m.options.EnvironmentFiles)
	var defaults []string
	for _, name := range append([]string{"mesos"}, names...) {
		defaults = append(defaults, "/etc/default/"+name)
	}
	for _, file := range defaults {
		if !u.wrapped() && !slices.Contains(files, file) {
			m.readDefaults(file, variables)
		}
	}
	m.readEnvironment(u, variables)
	for _, file := range files {
		m.readEnvironmentFile(file, variables)
	}
	if u.wrapped() {
		for _, file := range defaults {
			m.readVariables(file, variables)
		}
	}
}
