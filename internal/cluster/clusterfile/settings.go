package clusterfile

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// Settings maps the path of each setting, such as agent.max_output_size, to its expression as it's written. A comment after the
// expression has the variables and locals that it uses. The path of a block, such as plugin.logger.otlp, maps to "{}".
type Settings map[string]string

const blockText = "{}"

// Settings returns what a daemon gets from some of the file's groups. It evaluates nothing that depends on a machine.
func (f *File) Settings(d Daemon, groups ...Group) Settings {
	var layers []Layer
	for _, g := range groups {
		layers = append(layers, f.Layer(d, g))
	}
	return flatten(d, layers)
}

// Diff returns the settings that differ, sorted by path.
func Diff(before, after Settings) (changes []replica.SettingChange) {
	all := Settings{}
	maps.Copy(all, before)
	maps.Copy(all, after)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if before[path] != after[path] {
			changes = append(changes, replica.SettingChange{Path: path, Old: before[path], New: after[path]})
		}
	}
	return changes
}

// Compare says what going from one revision to another would change for the daemon. It doesn't check that the daemon could run it.
func (m *Member) Compare(from, to Revision) (check replica.SettingsCheck, _ error) {
	own, err := hclfile.ReadText(m.OwnFile)
	if err != nil {
		return check, fmt.Errorf("read configuration: %w", err)
	}
	before, err := m.layers(own, from)
	if err != nil {
		return check, err
	}
	after, err := m.layers(own, to)
	if err != nil {
		return check, err
	}
	shared := func(layers []Layer) Settings {
		return flatten(m.Daemon, slices.DeleteFunc(slices.Clone(layers), func(l Layer) bool { return l.file == nil }))
	}
	merged := flatten(m.Daemon, after)
	check.Merged = Diff(flatten(m.Daemon, before), merged)
	check.Effect = effectOf(check.Merged)
	listed := shared(after)
	if len(before) == 1 && len(after) > 1 { // a long file gets the release's defaults
		maps.Copy(listed, newDefaults(flatten(m.Daemon, after[:1]), merged, check.Merged))
	}
	check.Changes = Diff(shared(before), listed)
	check.Overridden = overridden(shared(after), flatten(m.Daemon, after[len(after)-1:]))
	return check, nil
}

// newDefaults returns the defaults that some changes put into effect. All values are from defaults, since the own file can have secrets.
func newDefaults(defaults, merged Settings, changes []replica.SettingChange) Settings {
	found := Settings{}
	for _, c := range changes {
		if c.New == defaults[c.Path] && merged[pluginPath.FindString(c.Path)+".enabled"] != "false" {
			found[c.Path] = c.New
		}
	}
	return found
}

var pluginPath = regexp.MustCompile(`^plugin\.[^.]+\.[^.]+`)

// reloadable matches the paths inside a plugin's block. Of those, needsRestart matches the ones that a daemon reads only when it starts.
var (
	reloadable   = regexp.MustCompile(`^plugin\.[^.]+\.[^.]+\.`)
	needsRestart = regexp.MustCompile(`^plugin\.[^.]+\.[^.]+\.(enabled|drivers)$`)
)

func effectOf(changes []replica.SettingChange) replica.SettingsEffect {
	effect := replica.NoEffect
	for _, c := range changes {
		if !reloadable.MatchString(c.Path) || needsRestart.MatchString(c.Path) {
			return replica.RestartDaemon
		}
		effect = replica.ReloadPlugins
	}
	return effect
}

func overridden(shared, own Settings) (paths []string) {
	for _, path := range slices.Sorted(maps.Keys(shared)) {
		if own[path] != "" && own[path] != shared[path] && !MergesByName(path) && !strings.HasSuffix(path, orderSuffix) {
			paths = append(paths, path)
		}
	}
	return paths
}

// Refusal returns the answer of a daemon that can't run a revision, without what may be a secret of the machine.
func Refusal(err error) replica.SettingsCheck {
	return replica.SettingsCheck{Problem: hclfile.Redact(err)}
}
