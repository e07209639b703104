// Package tokenfile defines the conventions for identity token files. Frameworks ask for these files, and agents create
// them. The package imports only the standard library.
package tokenfile

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"strings"
	"unicode"
)

const maxAudience = 1024

// CheckAudience returns an error if the audience is invalid.
func CheckAudience(audience string) error {
	switch {
	case audience == "":
		return errors.New(`the audience is empty; it names the service that the token is for, such as "vault"`)
	case len(audience) > maxAudience:
		return fmt.Errorf("the audience has more than %d bytes", maxAudience)
	case strings.ContainsFunc(audience, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }):
		return errors.New("the audience has a space or a control character")
	}
	return nil
}

var unsafeInNames = regexp.MustCompile(`[^A-Za-z0-9._-]+`)

// DefaultPath returns a path in the sandbox for an audience's token.
func DefaultPath(audience string) string {
	const longest = 200
	name := strings.Trim(unsafeInNames.ReplaceAllString(audience, "-"), "-.")
	return "identity/" + name[:min(len(name), longest)] + ".jwt"
}

// Variable returns the value for an environment variable that points to the token file at containerPath. Only the agent
// knows where a container sees its sandbox, so the agent later replaces this exact value with the absolute path.
func Variable(containerPath string) string {
	if path.IsAbs(containerPath) {
		return containerPath
	}
	return "$MESOS_SANDBOX/" + containerPath
}
