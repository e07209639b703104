package job

import (
	"path"
	"regexp"
	"slices"
	"strings"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
)

// aliasName is more lenient than the pattern for job names, because applications may use host names with underscores.
var aliasName = regexp.MustCompile(`^[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*$`)

// normalizeAliases checks and sorts the aliases. It also lowercases them, because DNS is case-insensitive.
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

// JobsWithAlias returns a group's jobs that have the given alias. It doesn't search subgroups. Top-level jobs are in the group ".".
func (s *State) JobsWithAlias(group, alias string) (jobs []*Job) {
	s.aliases.Root().WalkPrefix(aliasKey(group, alias, ""), func(_ []byte, name string) bool {
		jobs = append(jobs, s.Job(name))
		return false
	})
	return jobs
}

// NameOfAlias converts a job's alias to the equivalent job name in the same group. For the job shop/web, the alias
// my_db becomes shop/my-db, and db.billing becomes shop/billing/db.
func NameOfAlias(name, alias string) string {
	parts := strings.Split(strings.ReplaceAll(alias, "_", "-"), ".")
	slices.Reverse(parts)
	return path.Join(path.Dir(name), path.Join(parts...))
}

func aliasKey(group, alias, job string) []byte { return []byte(group + " " + alias + " " + job) }

func (s *State) indexAliases(c Change) *iradix.Tree[string] {
	index := s.aliases
	forget := func(name string) {
		for _, alias := range aliasesOf(s.Job(name)) {
			index, _, _ = index.Delete(aliasKey(path.Dir(name), alias, name))
		}
	}
	for _, j := range c.Jobs {
		if j.Versions == nil { // nil means that the versions are unchanged, so the aliases are, too
			continue
		}
		forget(j.Name)
		for _, alias := range aliasesOf(j) {
			if !slices.Contains(c.Removed, j.Name) {
				index, _, _ = index.Insert(aliasKey(path.Dir(j.Name), alias, j.Name), j.Name)
			}
		}
	}
	for _, name := range c.Removed {
		forget(name)
	}
	return index
}

func aliasesOf(j *Job) []string {
	if j == nil || len(j.Versions) == 0 {
		return nil
	}
	return j.Spec().Aliases
}
