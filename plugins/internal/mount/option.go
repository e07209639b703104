//go:build linux

package mount

import (
	"regexp"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// plainName matches names that can't lead out of a folder, or add to a list of options or to a command line. It doesn't limit
// their length: a counted repeat of these classes compiles to megabytes.
var plainName = regexp.MustCompile(`^[\pL\pN_][\pL\pN_.-]*$`)

// WithName replaces {name} in an option that the operator has set. It refuses names that could change the option's meaning.
func WithName(option, name string) (string, error) {
	if strings.Contains(option, "{name}") && (volume.CheckName(name) != nil || !plainName.MatchString(name)) {
		return "", sdk.Errorf(sdk.InvalidArgument, "invalid volume name %.80q: use only letters, digits and _ . -, at most 255 bytes, and don't begin with . or -", name)
	}
	return strings.ReplaceAll(option, "{name}", name), nil
}
