package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// reverted describes what would change if the restored documents replaced the current documents, with one line per change.
func reverted(current, restored []document.Document) (lines []string) {
	now, then := documentsByName(current), documentsByName(restored)
	for _, name := range keysOfBoth(now, then) {
		if now[name].Revision() != then[name].Revision() {
			lines = append(lines, revertedDocument(now[name], then[name])...)
		}
	}
	return lines
}

func documentsByName(all []document.Document) map[string]document.Document {
	named := map[string]document.Document{}
	for _, d := range all {
		named[d.Key.String()] = d
	}
	return named
}

func keysOfBoth[T any](a, b map[string]T) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}

// revertedDocument describes how the restore would change one document. The current or the backup version may be missing.
func revertedDocument(now, then document.Document) (lines []string) {
	key := now.Key
	if now.Version == 0 {
		key = then.Key
	}
	switch {
	case key == replica.Logins:
		lines = revertedUsers(decodedOrZero[user.Logins](now), decodedOrZero[user.Logins](then))
	case key == replica.Teams:
		lines = revertedTeams(decodedOrZero[team.Document](now), decodedOrZero[team.Document](then))
	case key == join.RevokedKey:
		lines = revertedRevocations(decodedOrZero[join.Revocations](now), decodedOrZero[join.Revocations](then))
	case key == join.TokensKey:
		lines = revertedTokens(decodedOrZero[join.Tokens](now), decodedOrZero[join.Tokens](then))
	case key.Name == policyset.Document && then.Version > 0:
		lines = []string{fmt.Sprintf("the policies of the authorizer %s go back to those in the backup", key.Owner)}
	}
	switch {
	case len(lines) > 0:
		return lines
	case now.Version == 0:
		return []string{fmt.Sprintf("document %s was deleted, and comes back", key)}
	case then.Version == 0:
		return []string{fmt.Sprintf("document %s is newer than the backup, and is lost", key)}
	}
	return []string{fmt.Sprintf("document %s goes back from version %d to %d", key, now.Version, then.Version)}
}

func decodedOrZero[T any](d document.Document) T {
	var value, zero T
	if json.Unmarshal(d.Data, &value) != nil {
		return zero
	}
	return value
}

func revertedUsers(now, then user.Logins) (lines []string) {
	for _, name := range keysOfBoth(now.Users, then.Users) {
		is, exists := now.Users[name]
		was, existed := then.Users[name]
		switch {
		case !exists:
			lines = append(lines, fmt.Sprintf("user %s was removed, and can sign in again", name))
		case !existed:
			lines = append(lines, fmt.Sprintf("user %s is newer than the backup, and is lost", name))
		default:
			if !reflect.DeepEqual(is.Hash, was.Hash) {
				lines = append(lines, fmt.Sprintf("user %s gets the earlier secret back", name))
			}
			lines = append(lines, revertedNames("the groups of user "+name, is.Groups, was.Groups)...)
		}
	}
	return lines
}

func revertedTeams(now, then team.Document) []string {
	lines := slices.Concat(revertedNames("the administrators", now.Admins, then.Admins),
		revertedNames("the administrators' groups", now.AdminGroups, then.AdminGroups), revertedNames("the monitors", now.Monitors, then.Monitors))
	for _, name := range keysOfBoth(now.Teams, then.Teams) {
		is, exists := now.Teams[name]
		was, existed := then.Teams[name]
		switch {
		case !exists:
			lines = append(lines, fmt.Sprintf("team %s was removed, and comes back", name))
		case !existed:
			lines = append(lines, fmt.Sprintf("team %s is newer than the backup, and is lost", name))
		default:
			lines = slices.Concat(lines, revertedNames("the owners of team "+name, is.Owners, was.Owners),
				revertedNames("the members of team "+name, is.Members, was.Members), revertedNames("the viewers of team "+name, is.Viewers, was.Viewers))
			is.Owners, is.Members, is.Viewers = was.Owners, was.Members, was.Viewers
			if !reflect.DeepEqual(is, was) {
				lines = append(lines, fmt.Sprintf("team %s gets its earlier rights and settings back", name))
			}
		}
	}
	return lines
}

func revertedRevocations(now, then join.Revocations) (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(now.Agents)) {
		if _, revoked := then.Agents[name]; !revoked {
			lines = append(lines, fmt.Sprintf("agent %s has left or was revoked, and can connect again", name))
		}
	}
	return lines
}

func revertedTokens(now, then join.Tokens) (lines []string) {
	for _, id := range keysOfBoth(now.ByID, then.ByID) {
		is, exists := now.ByID[id]
		switch was, existed := then.ByID[id]; {
		case !existed:
			lines = append(lines, fmt.Sprintf("join token %s is newer than the backup, and is lost", id))
		case was.Revoked || time.Now().After(was.Expires):
		case !exists || is.Revoked || len(is.UsedBy) > len(was.UsedBy):
			lines = append(lines, fmt.Sprintf("join token %s was used or revoked, and can be used again", id))
		}
	}
	return lines
}

func revertedNames(list string, now, then []string) (lines []string) {
	without := func(all, some []string) string {
		return strings.Join(slices.DeleteFunc(slices.Clone(all), func(name string) bool { return slices.Contains(some, name) }), ", ")
	}
	if back := without(then, now); back != "" {
		lines = append(lines, fmt.Sprintf("%s include %s again", list, back))
	}
	if lost := without(now, then); lost != "" {
		lines = append(lines, fmt.Sprintf("%s no longer include %s", list, lost))
	}
	return lines
}
