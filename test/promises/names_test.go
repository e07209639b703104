//go:build linux

package promises

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/daemon"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/jobfile"
	"github.com/mezzo-cluster/mezzo/host/hosttest"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// matches returns the first group of each match.
func matches(pattern, text string) (all []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		all = append(all, m[1])
	}
	return all
}

// sources returns the text of the files that match a pattern, without the tests.
func sources(t *testing.T, pattern string) (text string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(cluster.Suite.Root, pattern))
	recorded.Must(t, err)
	for _, file := range files {
		if !strings.HasSuffix(file, "_test.go") {
			source, err := os.ReadFile(file)
			recorded.Must(t, err)
			text += string(source)
		}
	}
	return text
}

func TestCommands(t *testing.T) {
	t.Parallel()
	names := recorded.Names{}
	addCommand(t, names)
	recorded.Grows(t, "commands", names)
}

var flagHelp = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[\w-]+)( \S)?`)

// addCommand adds what a command's help shows: aliases, flags (with = if they take a value) and subcommands.
func addCommand(t *testing.T, names recorded.Names, command ...string) {
	place := strings.Join(append([]string{"mezzo"}, command...), " ")
	help := says(t, cluster.Command(t, "mezzo", append(command, "--help")...), "Usage:")
	_, help, _ = strings.Cut(help, "Usage:")
	for section := range strings.SplitSeq(help, "\n\n") {
		switch heading, body, _ := strings.Cut(section, "\n"); {
		case heading == "Aliases:":
			for _, alias := range matches(`([\w-]+)`, body) {
				names.Add(place, "alias="+alias)
			}
		case strings.HasSuffix(heading, "Flags:"):
			for _, m := range flagHelp.FindAllStringSubmatch(body, -1) {
				value := strings.Repeat("=", min(1, len(m[3])))
				if names.Add(place, m[2]+value); m[1] != "" {
					names.Add(place, m[1]+"|"+m[2])
				}
			}
		case heading != "Examples:" && strings.HasSuffix(heading, ":"):
			for _, sub := range matches(`(?m)^  ([a-z][\w-]*) `, body) {
				names.Add(place, sub)
				addCommand(t, names, append(slices.Clone(command), sub)...)
			}
		}
	}
}

// configBlocks returns the blocks of a master's or an agent's configuration. Each is a path that starts with the outermost block.
func configBlocks() [][]string {
	const plugin = `plugin "isolator" "any"`
	blocks := [][]string{{"log"}, {"tracing"}, {plugin}, {plugin, "cgroup"}, {"master", `rate_limit "any"`}, {"agent", "images"}}
	for _, d := range []string{"master", "agent"} {
		blocks = append(blocks, []string{d}, []string{d, "tls"})
		for _, scheme := range []string{"basic", "jwt", "oidc", "certificate", "plugin"} {
			blocks = append(blocks, []string{d, fmt.Sprintf("authentication %q", scheme)})
		}
	}
	return blocks
}

// The config loader can't list its settings, so the test tries each word in the loader's source as a setting in each block.
func TestDaemonSettings(t *testing.T) {
	t.Parallel()
	names, dir := recorded.Names{}, t.TempDir()
	words := slices.Compact(slices.Sorted(slices.Values(matches(`"([a-z][a-z0-9_]+)"`, sources(t, "host/internal/config/*.go")))))
	for _, block := range configBlocks() {
		known := func(name string) bool {
			text := strings.Join(block, " {\n") + " {\n" + name + " = null\n" + strings.Repeat("}\n", len(block))
			_, err := hosttest.LoadUnlockedConfig(cluster.Write(t, dir, "probe.hcl", text))
			return err == nil || !strings.Contains(err.Error(), "Unsupported")
		}
		if known("no_such_setting") {
			t.Errorf("%s: the loader doesn't get to its settings, or doesn't call unknown ones unsupported", block)
		}
		names.Add(strings.Join(block, " "), slices.DeleteFunc(slices.Clone(words), func(w string) bool { return !known(w) })...)
	}
	recorded.Grows(t, "settings", names)
}

// schema is a block of a plugin's schema, or a type, as `mezzo plugin inspect` shows them.
type schema struct {
	Kind       string
	Values     []string
	Element    *schema
	Attributes []struct {
		Name string
		Type schema
	}
	Blocks []struct {
		Name  string
		Block schema
	}
}

// add adds the settings, each with its type or the values that it can have.
func (s schema) add(names recorded.Names, place string) {
	for _, a := range s.Attributes {
		names.Add(place, a.Name+"="+strings.ToLower(strings.TrimPrefix(a.Type.Kind, "KIND_")))
		a.Type.add(names, place+"."+a.Name)
	}
	for _, b := range s.Blocks {
		names.Add(place, b.Name)
		b.Block.add(names, place+"."+b.Name)
	}
	if len(s.Values) > 0 {
		names.Add(place, s.Values...)
	}
	if s.Element != nil {
		s.Element.add(names, place)
	}
}

func TestPluginSettings(t *testing.T) {
	t.Parallel()
	names := recorded.Names{}
	plugins, err := filepath.Glob(filepath.Join(cluster.Suite.Root, "plugins", "*-*"))
	recorded.Must(t, err)
	for _, folder := range plugins {
		name := filepath.Base(folder)
		if binary := filepath.Join(cluster.Suite.Bin, name); cluster.Exists(binary) { // skip isolator-hcs, which is built only for Windows
			var described struct{ Schema schema }
			out := says(t, cluster.Command(t, "mezzo", "plugin", "inspect", "-o", "json", binary))
			recorded.Must(t, json.Unmarshal([]byte(out), &described))
			names.Add("plugins", name)
			described.Schema.add(names, name)
		}
	}
	recorded.Grows(t, "plugin-settings", names)
}

func TestJobs(t *testing.T) {
	t.Parallel()
	names := recorded.Names{}
	names.AddTags("configuration", reflect.TypeFor[daemon.Config](), "hcl")
	names.AddTags("file", reflect.TypeFor[jobfile.File](), "hcl")
	names.AddTags("file.job", reflect.TypeFor[job.Spec](), "hcl")
	for place, value := range map[string]any{"submission": job.Submission{}, "receipt": job.Receipt{}, "plan": job.Plan{}, "status": api.Status{}} {
		names.AddTags("api."+place, reflect.TypeOf(value), "json")
	}
	recorded.Grows(t, "jobs", names)
}

func TestPolicyInput(t *testing.T) {
	t.Parallel()
	names := recorded.Names{}
	for _, a := range authorizer.Actions() {
		names.Add("actions on "+string(a.Object), string(a.Action))
	}
	for _, k := range authorizer.Kinds() {
		for _, f := range k.Fields {
			names.Add("fields of "+string(k.Kind), f.Name+"="+strings.ReplaceAll(string(f.Type), " ", "_"))
		}
	}
	recorded.Grows(t, "policy-input", names)
}
