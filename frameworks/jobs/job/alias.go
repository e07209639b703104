package job

import (
	"path"
	"slices"
	"strings"

	iradix "github.com/hashicorp/go-immutable-radix/v2"

	"github.com/mezzo-cluster/mezzo/internal/encoding/lazyregexp"
)

// aliasName is more lenient than the pattern for job names, because applications may use host names with underscores.
var aliasName = lazyregexp.New(`^[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*$`)

// normalizeAliases checks and sorts some aliases. It also lowercases them, because DNS is case-insensitive.
func normalizeAliases(p *problems, aliases []string) []string {
	p.between("the number of aliases", len(aliases), 0, maxBlocks)
	for n, alias := range aliases {
		aliases[n] = strings.ToLower(alias)
		valid := len(alias) <= 128 && aliasName().MatchString(aliases[n])
		p.require(valid, `an alias is a host name of up to 128 letters, digits, dashes, underscores and dots, such as "my_db", not %.40q`, alias)
	}
	slices.Sort(aliases)
	return slices.Compact(aliases)
}

// AllAliases returns the job's aliases, including those on its private networks.
func (s *Spec) AllAliases() []string {
	all := slices.Clone(s.Aliases)
	for _, n := range s.Task.PrivateNetworks {
		all = append(all, n.Aliases...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// JobsOnNetwork returns the jobs of any group that have a short name or an alias on the private network with an ID.
func (s *State) JobsOnNetwork(id, name string) []*Job { return s.JobsWithAlias(networkScope(id), name) }

// networkScope takes the place of a group in an aliasKey. No group has such a name.
func networkScope(id string) string { return "@" + id }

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
		for _, key := range aliasKeys(s.Job(name)) {
			index, _, _ = index.Delete(key)
		}
	}
	for _, j := range c.Jobs {
		if j.Versions == nil { // nil means that the versions are unchanged, so the aliases are, too
			continue
		}
		forget(j.Name)
		for _, key := range aliasKeys(j) {
			if !slices.Contains(c.Removed, j.Name) {
				index, _, _ = index.Insert(key, j.Name)
			}
		}
	}
	for _, name := range c.Removed {
		forget(name)
	}
	return index
}

// aliasKeys returns the keys for a job's aliases in its group, and for all its names on each of its private networks.
func aliasKeys(j *Job) (keys [][]byte) {
	if j == nil || len(j.Versions) == 0 {
		return nil
	}
	s := j.Spec()
	for _, alias := range s.AllAliases() {
		keys = append(keys, aliasKey(path.Dir(j.Name), alias, j.Name))
	}
	if s.DispatchOf != "" {
		return keys
	}
	for _, n := range s.Task.PrivateNetworks {
		for _, name := range slices.Concat([]string{path.Base(j.Name)}, s.Aliases, n.Aliases) {
			keys = append(keys, aliasKey(networkScope(n.ID), name, j.Name))
		}
	}
	return keys
}
