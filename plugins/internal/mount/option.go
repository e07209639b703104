//go:build linux

package mount

import (
	"regexp"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk"
)

// plainName matches names that can't lead out of a folder, or add to a list of options or to a command line.
var plainName = regexp.MustCompile(`^[\pL\pN_][\pL\pN_.-]{0,254}$`)

// WithName replaces {name} in an option that the operator has set. It refuses names that could change the option's meaning.
func WithName(option, name string) (string, error) {
	if strings.Contains(option, "{name}") && !plainName.MatchString(name) {
		return "", sdk.Errorf(sdk.InvalidArgument, "invalid volume name %.80q: use up to 255 letters, digits and _ . -, and don't begin with . or -", name)
	}
	return strings.ReplaceAll(option, "{name}", name), nil
}
