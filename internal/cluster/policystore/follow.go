package policystore

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/semver"

	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// testHelpers is the shipped file that all other shipped tests need.
const testHelpers = "main" + policyset.TestSuffix

// Following is the document that makes a cluster's shipped policies follow the release. Pushes and rollbacks don't change it, so the
// authorizer doesn't repeat an update that somebody has undone.
type Following struct {
	// Releases are those whose files the cluster has had, oldest first.
	Releases []Release `json:"releases"`
	// Updated is the release of the last update. It's empty while `mezzo cluster adopt` waits for one.
	Updated string `json:"updated,omitempty"`
	// Failure is set while the authorizer refuses to make an update.
	Failure *Failure `json:"failure,omitempty"`
}

// Failure says why the shipped policies weren't updated.
type Failure struct {
	Release string `json:"release"`
	// Input identifies the policies and teams that were checked. The authorizer tries again when they change.
	Input  string `json:"input"`
	Reason string `json:"reason"`
}

// Due reports whether a release should update the policies. No release replaces the files of a later one.
func (f *Following) Due(release string) bool {
	later := func(r Release) bool { return semver.Compare(r.Version, release) > 0 }
	return f != nil && semver.Compare(f.Updated, release) < 0 && !slices.ContainsFunc(f.Releases, later)
}

// Follow returns the change that stores f.
func (s State) Follow(f Following) document.Change {
	data, _ := json.Marshal(f) // can't fail
	key := s.Authorizer.followingKey()
	return document.Change{Key: key, Replaces: s.versions[key], Audience: document.Masters, Data: data}
}

// Update is what a release makes of a cluster's policies.
type Update struct {
	// Files are all policies after the update.
	Files policyset.Set
	// Edited and Deleted name the shipped rules that stay as the site has left them. They don't include tests.
	Edited, Deleted []string
	// Had are the releases whose files the cluster had before. It's empty if none of the policies is a shipped file.
	Had []Release

	release Release
}

// UpdateTo replaces the unedited shipped files with those of a release, adds its new files, and removes those that it has dropped.
func (s State) UpdateTo(version string, shipped policyset.Set) Update {
	u := Update{Files: maps.Clone(s.Files), release: ReleaseOf(version, shipped)}
	known := append(earlierReleases(), u.release)
	if s.Following != nil {
		known = append(known, s.Following.Releases...)
	}
	closest := closestRelease(known, s.Files)
	if closest.unedited(s.Files) == 0 {
		return u // a site that has replaced the shipped policies mustn't get new ones beside its own
	}
	if u.Had = []Release{closest}; s.Following != nil && len(s.Following.Releases) > 0 {
		u.Had = s.Following.Releases
	}
	kept := changedBySite(s.Files, known, u.Had[len(u.Had)-1])
	for _, name := range namesIn(known) {
		_, exists := s.Files[name]
		_, hasTests := s.Files[testHelpers]
		_, ships := u.release.Files[name]
		switch isTest := strings.HasSuffix(name, policyset.TestSuffix); {
		case isTest && (kept[name] || kept[rulesOf(name)] || !hasTests && kept[testHelpers]): // tests stay with the rules that they're for
		case kept[name] && !ships:
		case kept[name] && exists:
			u.Edited = append(u.Edited, name)
		case kept[name]:
			u.Deleted = append(u.Deleted, name)
		case !ships:
			delete(u.Files, name)
		case !u.release.agrees(s.Files, name):
			u.Files[name] = shipped[name]
		}
	}
	return u
}

// closestRelease returns the release that has the most files in common with a set. Of several, it returns the last.
func closestRelease(all []Release, files policyset.Set) (closest Release) {
	for _, r := range all {
		if r.unedited(files) >= closest.unedited(files) {
			closest = r
		}
	}
	return closest
}

// changedBySite returns the shipped files that are edited, or that are missing although the cluster's last release has them.
func changedBySite(files policyset.Set, known []Release, last Release) map[string]bool {
	changed := map[string]bool{}
	for _, name := range namesIn(known) {
		if _, exists := files[name]; exists {
			changed[name] = !slices.ContainsFunc(known, func(r Release) bool { return r.agrees(files, name) })
		} else {
			changed[name] = last.Files[name] != ""
		}
	}
	return changed
}

func namesIn(releases []Release) (names []string) {
	for _, r := range releases {
		names = slices.AppendSeq(names, maps.Keys(r.Files))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// rulesOf returns the name of the file that a test file is for. For any other file, it returns its own name.
func rulesOf(name string) string {
	if topic, isTest := strings.CutSuffix(name, policyset.TestSuffix); isTest {
		return topic + ".rego"
	}
	return name
}

// Updating returns the document changes that make an update, with an entry in the history if any file changes.
func (s State) Updating(u Update, at time.Time) ([]document.Change, error) {
	had := slices.DeleteFunc(slices.Clone(s.Following.Releases), func(r Release) bool { return maps.Equal(r.Files, u.release.Files) })
	done := s.Follow(Following{Releases: append(had, u.release), Updated: u.release.Version})
	if maps.Equal(s.Files, u.Files) {
		return []document.Change{done}, nil
	}
	changes, err := s.Changes(u.Files, Push{By: "Mezzo " + u.release.Version, At: at, Message: "update the shipped policies"})
	return append(changes, done), err
}

// KeepUpdates returns a folder's files without those differences that would undo an update, and the names of the files that differ
// for that reason. A folder that was pulled before an upgrade has such differences.
func (s State) KeepUpdates(folder policyset.Set) (files policyset.Set, kept []string) {
	files = maps.Clone(folder)
	if s.Following == nil || len(s.Following.Releases) == 0 {
		return files, nil
	}
	had := s.Following.Releases
	last := had[len(had)-1]
	if closestRelease(had, folder).unedited(folder) == 0 {
		return files, nil
	}
	asShipped := func(name string) bool {
		return slices.ContainsFunc(had, func(r Release) bool { return r.agrees(folder, name) })
	}
	for _, name := range namesIn(had) {
		if !last.agrees(s.Files, name) || last.agrees(folder, name) || !asShipped(name) || !asShipped(rulesOf(name)) {
			continue
		}
		kept = append(kept, name)
		if content, exists := s.Files[name]; exists {
			files[name] = content
		} else {
			delete(files, name)
		}
	}
	return files, kept
}

// NewlyEdited returns the shipped rules that follow the release now, and wouldn't after a push of the files.
func (s State) NewlyEdited(files policyset.Set) (names []string) {
	if s.Following == nil {
		return nil
	}
	known := append(earlierReleases(), s.Following.Releases...)
	before, after := changedBySite(s.Files, known, Release{}), changedBySite(files, known, Release{})
	return slices.DeleteFunc(namesIn(known), func(name string) bool { return before[name] || !after[name] || rulesOf(name) != name })
}
