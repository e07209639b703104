package command

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/jobfile"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// The keys of Spec.Meta in a package's jobs.
const (
	packageKey = "package"
	// settingsKey has a JSON object with the values that were chosen. A sensitive one is null, since histories show this text.
	settingsKey = "package_settings"
)

// earlierDefaults are images that were defaults before jobs had settingsKey. Nobody has chosen them, so they give way to today's.
var earlierDefaults = []string{"prom/prometheus:v3.5.0", "prom/alertmanager:v0.28.1"}

// installed is what an earlier installation of a package has left.
type installed struct {
	// versions has the current version of each of the package's jobs, or 0.
	versions map[string]int
	// values is nil if the package isn't installed. unknown names the settings whose values can't be told.
	values  map[string]string
	unknown []string
}

// findInstalled reads the jobs that installing a package would replace. They must be from that package.
func (a *app) findInstalled(ctx context.Context, f *jobfile.File, name string, jobs []string) (installed, error) {
	found, specs := installed{versions: map[string]int{}}, make([]*job.Spec, len(jobs))
	for n, jobName := range jobs {
		found.versions[jobName] = 0
		all, err := a.history(ctx, jobName)
		if leader.IsStatus(err, http.StatusNotFound) {
			continue
		} else if err != nil {
			return found, err
		}
		current := all[len(all)-1]
		if current.Spec.Meta[packageKey] != name {
			return found, fmt.Errorf("there already is a job %q that isn't from this package; pass --name", jobName)
		}
		specs[n], found.versions[jobName] = &current.Spec, current.Number
	}
	if cmp.Or(specs...) != nil {
		found.values, found.unknown = storedSettings(f, specs)
	}
	return found, nil
}

// storedSettings returns the settings of a package's jobs. Those that Meta lacks are inferred from the jobs themselves.
func storedSettings(f *jobfile.File, specs []*job.Spec) (values map[string]string, unknown []string) {
	inferred, unknown := f.Infer(specs)
	var recorded map[string]*string
	if json.Unmarshal([]byte(cmp.Or(specs...).Meta[settingsKey]), &recorded) != nil {
		for _, v := range f.Variables {
			if v.Default != nil && inferred[v.Name] == f.DefaultOf(v) || slices.Contains(earlierDefaults, inferred[v.Name]) {
				delete(inferred, v.Name)
			}
		}
		return inferred, unknown
	}
	values, unknown = map[string]string{}, nil
	for _, name := range slices.Sorted(maps.Keys(recorded)) {
		switch text, found := inferred[name]; {
		case recorded[name] != nil:
			values[name] = *recorded[name]
		case found || !f.HasVariable(name):
			values[name] = text
		default:
			unknown = append(unknown, name)
		}
	}
	return values, unknown
}

// recordSettings returns the text for settingsKey.
func recordSettings(f *jobfile.File, values map[string]string) string {
	recorded := map[string]*string{}
	for _, v := range f.Variables {
		if value, chosen := values[v.Name]; chosen && v.IsSensitive() {
			recorded[v.Name] = nil
		} else if chosen {
			recorded[v.Name] = &value
		}
	}
	text, _ := json.Marshal(recorded) // only strings
	return string(text)
}

// kept returns the stored values that the package still has variables for, except those that reset names.
func (old installed) kept(f *jobfile.File, reset []string) (map[string]string, error) {
	for _, name := range reset {
		if !f.HasVariable(name) {
			return nil, fmt.Errorf("--reset: the package has no setting %q; --show lists them", name)
		}
	}
	values := map[string]string{}
	maps.Copy(values, old.values)
	maps.DeleteFunc(values, func(name, _ string) bool { return slices.Contains(reset, name) || !f.HasVariable(name) })
	return values, nil
}

// changes describes how some values differ from the stored ones, and which stay.
func (old installed) changes(f *jobfile.File, values map[string]string) (lines []string) {
	var same []string
	for _, v := range f.Variables {
		before, had := old.values[v.Name]
		if after, has := values[v.Name]; before != after || had != has {
			lines = append(lines, fmt.Sprintf("%s: %s -> %s", v.Name, showSetting(f, v, old.values), showSetting(f, v, values)))
		} else if has {
			same = append(same, v.Name+"="+showSetting(f, v, values))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(old.values)) {
		if !f.HasVariable(name) {
			lines = append(lines, name+": dropped, because the package no longer has this setting")
		}
	}
	if len(same) > 0 {
		lines = append(lines, "unchanged: "+strings.Join(same, " "))
	}
	return lines
}

func showSetting(f *jobfile.File, v jobfile.Variable, values map[string]string) string {
	switch value, chosen := values[v.Name]; {
	case !chosen:
		return strconv.Quote(f.DefaultOf(v)) + " (default)"
	case v.IsSensitive():
		return "(hidden)"
	default:
		return strconv.Quote(job.Shorten(value))
	}
}
