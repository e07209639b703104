package policystore

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"path"
	"slices"
	"strings"

	"golang.org/x/mod/semver"

	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
)

// checksums has a file for each earlier release, with the output of `sha256sum *.rego` in its configs/policies.
//
//go:embed releases/*.sha256
var checksums embed.FS

// Release describes the policies that a release of Mezzo ships.
type Release struct {
	Version string `json:"version"`
	// Files has the checksum of each .rego file. Data files are left out, because they belong to the site.
	Files map[string]string `json:"files"`
}

// ReleaseOf describes a release's shipped files.
func ReleaseOf(version string, shipped policyset.Set) Release {
	r := Release{Version: version, Files: map[string]string{}}
	for name := range shipped {
		if path.Ext(name) == ".rego" {
			r.Files[name] = checksum(shipped, name)
		}
	}
	return r
}

// checksum returns "" for a file that the set doesn't have.
func checksum(files policyset.Set, name string) string {
	content, exists := files[name]
	if !exists {
		return ""
	}
	sum := sha256.Sum256([]byte(strings.ReplaceAll(content, "\r\n", "\n"))) // a checkout on Windows isn't an edit
	return hex.EncodeToString(sum[:])
}

// agrees reports whether a file is as the release ships it, or missing from both.
func (r Release) agrees(files policyset.Set, name string) bool {
	return r.Files[name] == checksum(files, name)
}

// unedited returns the number of the release's files that a set has unchanged.
func (r Release) unedited(files policyset.Set) (count int) {
	for name := range r.Files {
		if r.agrees(files, name) {
			count++
		}
	}
	return count
}

// earlierReleases returns the releases before this one, oldest first.
func earlierReleases() (all []Release) {
	names, _ := fs.Glob(checksums, "releases/*") // the pattern is valid
	for _, name := range names {
		text, _ := checksums.ReadFile(name) // can't fail: the file is embedded
		r := Release{Version: strings.TrimSuffix(path.Base(name), ".sha256"), Files: map[string]string{}}
		for line := range strings.Lines(string(text)) {
			sum, file, _ := strings.Cut(strings.TrimSpace(line), "  ")
			r.Files[file] = sum
		}
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b Release) int { return semver.Compare(a.Version, b.Version) })
	return all
}
