package usage

import (
	"cmp"
	"slices"
	"strings"
)

// fit merges rows until their JSON encoding is at most maxBytes long.
func fit(rows []row) []row {
	for size := len(encode(rows)); size > maxBytes && len(rows) > 1; size = len(encode(rows)) {
		rows = fold(rows, max(1, len(rows)*maxBytes/size*9/10))
	}
	return rows
}

// fold merges rows until at most limit rows are left. No hours are lost.
//
// It divides the limit fairly among the principals, then among each principal's roles, level by level, and then among a
// role's frameworks. So a tenant that uses too many names loses detail only in its own rows. Rows are merged into their
// nearest common ancestor role, so they still count toward that role's budget.
func fold(rows []row, limit int) []row {
	if len(rows) <= limit {
		return rows
	}
	principals := groupBy(rows, func(k key) string { return k.Principal })
	if named := limit / 2; len(principals) > named {
		rest := slices.Concat(principals[named:]...)
		for i := range rest {
			rest[i].Key.Principal, rest[i].Key.Framework = Other, Other
		}
		principals = append(principals[:named], joined(rest))
	}
	return joined(share(principals, limit, func(group []row, limit int) []row { return foldBelow("", group, limit) }))
}

// foldBelow is like fold, for one principal's rows in a role and its subroles. The role "" is the root of the role tree.
func foldBelow(role string, rows []row, limit int) []row {
	if len(rows) <= limit {
		return rows
	}
	groups := groupBy(rows, func(k key) string { return toward(role, k.Role) })
	if len(groups) > limit {
		return keepLargest(cmp.Or(role, Other), groups, limit, func(group []row) []row { return foldGroup(role, group, 1) })
	}
	return share(groups, limit, func(group []row, limit int) []row { return foldGroup(role, group, limit) })
}

// foldGroup is like fold, for rows that either all belong to the given role, or are all under the same subrole of it.
func foldGroup(role string, rows []row, limit int) []row {
	if child := toward(role, rows[0].Key.Role); child != role {
		return foldBelow(child, rows, limit)
	}
	if len(rows) <= limit {
		return rows
	}
	return keepLargest(role, groupBy(rows, func(k key) string { return k.Framework }), limit, func(one []row) []row { return one })
}

// toward returns the next role on the path from the given role down to the target. If the two are equal, it returns that role.
func toward(role, target string) string {
	if role == target {
		return role
	}
	if i := strings.IndexByte(target[len(role)+1:], '/'); i >= 0 {
		return target[:len(role)+1+i]
	}
	return target
}

// keepLargest reduces the groups to the given number of rows. The largest groups get a row each, and the rest share the last row.
func keepLargest(role string, groups [][]row, limit int, toOne func([]row) []row) (out []row) {
	for _, group := range groups[:limit-1] {
		out = append(out, toOne(group)...)
	}
	rest := row{Key: key{role, groups[0][0].Key.Principal, Other}, Hours: amounts{}}
	for _, r := range slices.Concat(groups[limit-1:]...) {
		add(rest.Hours, r.Hours, 1)
	}
	return append(out, rest)
}

// share shrinks each group to an equal part of the limit. The part that a small group doesn't need goes to the larger groups.
func share(groups [][]row, limit int, shrink func([]row, int) []row) (out []row) {
	slices.SortStableFunc(groups, func(a, b []row) int { return cmp.Compare(len(a), len(b)) })
	for i, group := range groups {
		out = append(out, shrink(group, (limit-len(out))/(len(groups)-i))...)
	}
	return out
}

// worth reduces amounts to a single number, weighted roughly by typical prices. It's only used to compare amounts with each other.
func worth(a amounts) float64 { return a["cpus"] + 10*a["gpus"] + a["mem"]/4096 }

// groupBy groups rows by name, and sorts the groups by usage, highest first.
func groupBy(rows []row, name func(key) string) [][]row {
	var groups [][]row
	index, weights := map[string]int{}, map[string]float64{}
	for _, r := range rows {
		n := name(r.Key)
		if _, found := index[n]; !found {
			index[n], groups = len(groups), append(groups, nil)
		}
		groups[index[n]] = append(groups[index[n]], r)
		weights[n] += worth(r.Hours)
	}
	slices.SortStableFunc(groups, func(a, b []row) int { return cmp.Compare(weights[name(b[0].Key)], weights[name(a[0].Key)]) })
	return groups
}
