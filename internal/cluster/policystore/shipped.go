package policystore

import (
	"fmt"
	"io/fs"
	"time"

	"github.com/mezzo-cluster/mezzo/configs"
	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// nobodyListed replaces the shipped data.json, because that file's examples grant rights to any login named "operator" or "web".
const nobodyListed = `{
  "admins": [],
  "admin_groups": [],
  "teams": {}
}
`

// Shipped returns the shipped policies, with a data.json that names no administrator and no team.
func Shipped() (policyset.Set, error) {
	folder, err := fs.Sub(configs.Files, "policies")
	if err != nil {
		return nil, fmt.Errorf("read the shipped policies: %w", err)
	}
	files, err := policyset.Read(folder)
	if err != nil {
		return nil, fmt.Errorf("read the shipped policies: %w", err)
	}
	files["data.json"] = nobodyListed
	return files, nil
}

// Initial returns the changes that give a new cluster the shipped policies, which follow the release, and a history that begins with them.
func Initial(a Authorizer, by string, at time.Time) ([]document.Change, error) {
	files, err := Shipped()
	if err != nil {
		return nil, err
	}
	s, release := State{Authorizer: a}, ReleaseOf(version.Source, files)
	changes, err := s.Changes(files, Push{By: by, At: at, Message: "the shipped policies"})
	return append(changes, s.Follow(Following{Releases: []Release{release}, Updated: release.Version})), err
}
