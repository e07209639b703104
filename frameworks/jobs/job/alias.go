package job

import (
	"regexp"
	"slices"
	"strings"
)

// aliasName is more lenient than a job's name, because applications have host names with underscores in their settings.
var aliasName = regexp.MustCompile(`^[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*$`)

// normalizeAliases sorts the aliases, and lowers their case, which means nothing in DNS.
func (s *Spec) normalizeAliases(p *problems) {
	p.between("the number of aliases", len(s.Aliases), 0, maxBlocks)
	for n, alias := range s.Aliases {
		s.Aliases[n] = strings.ToLower(alias)
		valid := len(alias) <= 128 && aliasName.MatchString(s.Aliases[n])
		p.require(valid, `an alias is a host name of up to 128 letters, digits, dashes, underscores and dots, such as "my_db", not %.40q`, alias)
	}
	slices.Sort(s.Aliases)
	s.Aliases = slices.Compact(s.Aliases)
}
