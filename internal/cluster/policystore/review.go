package policystore

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// FileChange says what a push does to one file.
type FileChange struct {
	File string `json:"file"`
	// Change is added, changed or removed.
	Change string `json:"change"`
}

// Compare returns the files that differ between two sets, sorted by name.
func Compare(before, after policyset.Set) []FileChange {
	all := policyset.Set{}
	maps.Copy(all, before)
	maps.Copy(all, after)
	changes := []FileChange{}
	for _, name := range all.Names() {
		old, existed := before[name]
		switch content, exists := after[name]; {
		case !existed:
			changes = append(changes, FileChange{name, "added"})
		case !exists:
			changes = append(changes, FileChange{name, "removed"})
		case content != old:
			changes = append(changes, FileChange{name, "changed"})
		}
	}
	return changes
}

// listsInYAML matches the top-level keys admins, admin_groups and teams, unless their value is [] or {}.
var listsInYAML = regexp.MustCompile(`(?m)^(admins|admin_groups|teams):[ \t]*(\r?$|[^\[{ \t]|\[\s*[^\]\s]|\{\s*[^}\s])`)

// Grants returns a warning for each data file that names administrators or teams. Such entries deserve a warning because
// `mezzo team` can't show or remove them, and because they may be examples left over from the shipped data.json.
func Grants(files policyset.Set) (warnings []string) {
	const advice = "These have rights that `mezzo team` doesn't show. Unless you mean that, remove them and declare them in teams.hcl."
	for _, name := range files.Names() {
		var named []string
		switch ext := path.Ext(name); {
		case path.Dir(name) != ".": // data in a subfolder is nested under the folder's name, so it can't set admins or teams
		case ext == ".json":
			named = namedInJSON(files[name])
		case ext != ".rego" && listsInYAML.MatchString(files[name]):
			named = []string{"administrators or teams"}
		}
		if len(named) > 0 {
			warnings = append(warnings, fmt.Sprintf("%s names %s. %s", name, strings.Join(named, " and "), advice))
		}
	}
	return warnings
}

func namedInJSON(text string) (named []string) {
	var data struct {
		Admins      []string       `json:"admins"`
		AdminGroups []string       `json:"admin_groups"`
		Teams       map[string]any `json:"teams"`
	}
	_ = json.Unmarshal(textfile.Decode([]byte(text)), &data) // `mezzo policy check` reports what is invalid
	add := func(what string, names []string) {
		if len(names) > 0 {
			named = append(named, fmt.Sprintf("%s (%.200s)", what, strings.Join(names, ", ")))
		}
	}
	add("administrators", data.Admins)
	add("groups of administrators", data.AdminGroups)
	add("teams", slices.Sorted(maps.Keys(data.Teams)))
	return named
}
