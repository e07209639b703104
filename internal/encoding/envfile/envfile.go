// Package envfile reads files with environment variables, such as those that configure restic. It imports only the SDK's textfile.
package envfile

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

var variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// Parse reads one NAME=VALUE from each line. It removes quotes around values. It doesn't expand variables, so a password can contain a
// dollar sign. Errors never include the text.
func Parse(text []byte) (map[string]string, error) {
	all := map[string]string{}
	for n, line := range strings.Split(string(textfile.Decode(text)), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		name, value, found := strings.Cut(strings.TrimPrefix(line, "export "), "=")
		name = strings.TrimSpace(name)
		if !found || !variableName.MatchString(name) || strings.Contains(value, "\x00") {
			return nil, fmt.Errorf("line %d isn't like NAME=VALUE", n+1)
		}
		all[name] = unquote(strings.TrimSpace(value))
	}
	return all, nil
}

func unquote(value string) string {
	if len(value) >= 2 && strings.ContainsRune(`"'`, rune(value[0])) && value[len(value)-1] == value[0] {
		return value[1 : len(value)-1]
	}
	return value
}
