// Package nss looks up the machine's users and groups, including accounts from LDAP, SSSD and other Name Service Switch sources.
// Without cgo, os/user only reads /etc/passwd and /etc/group. This package runs getent only for accounts that aren't in those files,
// so local accounts never wait for a directory server. It returns the same types as os/user, and the same errors for unknown accounts.
//
// It imports only the standard library.
package nss

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// Lookup finds a user by name. Policies compare names exactly, so Lookup rejects alternate spellings that a directory
// accepts, such as ALICE for alice.
func Lookup(ctx context.Context, name string) (*user.User, error) {
	u, err := user.Lookup(name)
	if !errors.As(err, new(user.UnknownUserError)) || !isName(name) {
		return u, err
	}
	e, err := find(ctx, Users, name, err)
	if err == nil && e.name != name {
		return nil, fmt.Errorf("the machine calls that user %q: use this name", e.name)
	}
	return e.user(), err
}

// LookupID finds a user by number.
func LookupID(ctx context.Context, uid string) (*user.User, error) {
	u, err := user.LookupId(uid)
	if !errors.As(err, new(user.UnknownUserIdError)) || !isID(uid) {
		return u, err
	}
	e, err := find(ctx, Users, uid, err)
	return e.user(), err
}

// LookupGroup finds a group by name.
func LookupGroup(ctx context.Context, name string) (*user.Group, error) {
	g, err := user.LookupGroup(name)
	if !errors.As(err, new(user.UnknownGroupError)) || !isName(name) {
		return g, err
	}
	e, err := find(ctx, Groups, name, err)
	return e.group(), err
}

// LookupGroupID finds a group by number.
func LookupGroupID(ctx context.Context, gid string) (*user.Group, error) {
	g, err := user.LookupGroupId(gid)
	if !errors.As(err, new(user.UnknownGroupIdError)) || !isID(gid) {
		return g, err
	}
	e, err := find(ctx, Groups, gid, err)
	return e.group(), err
}

// Current returns the user of this process. If no account database knows the user, it falls back to environment variables.
func Current() (*user.User, error) {
	if u, err := LookupID(context.Background(), strconv.Itoa(os.Getuid())); err == nil {
		return u, nil
	}
	return user.Current()
}

// GroupIDs returns a user's groups, starting with the primary group. For a user from /etc/passwd, it only looks in /etc/group.
func GroupIDs(ctx context.Context, u *user.User) ([]string, error) {
	if _, err := user.Lookup(u.Username); err == nil || !hasOtherSources(Users) {
		return u.GroupIds()
	}
	out, err := getent(ctx, "initgroups", u.Username)
	if err != nil {
		return nil, err
	}
	rest, ok := strings.CutPrefix(out, u.Username)
	ids := strings.Fields(rest)
	if !ok || slices.ContainsFunc(ids, func(id string) bool { return !isID(id) }) {
		return nil, fmt.Errorf("getent initgroups printed %.100q, which isn't a list of groups", out)
	}
	return append([]string{u.Gid}, slices.DeleteFunc(ids, func(id string) bool { return id == u.Gid })...), nil
}

// Names asks getent for the account names of the given IDs. With no IDs, it returns every account that getent can list.
// It returns nothing if the machine gets its accounts only from local files.
func Names(ctx context.Context, in Database, ids ...uint32) (map[uint32]string, error) {
	var keys []string
	for _, id := range ids {
		keys = append(keys, strconv.FormatUint(uint64(id), 10))
	}
	all, err := query(ctx, in, keys...)
	names := map[uint32]string{}
	for _, e := range slices.Backward(all) {
		id, _ := strconv.ParseUint(e.id, 10, 32) // query has already validated the ID
		names[uint32(id)] = e.name
	}
	return names, err
}

// isName reports whether s is a valid account name that getent wouldn't mistake for an ID.
func isName(s string) bool {
	const longest = 256 // LOGIN_NAME_MAX
	return len(s) <= longest && strings.TrimLeft(s, " +-0123456789") != "" &&
		!strings.ContainsFunc(s, func(r rune) bool { return r == ':' || unicode.IsControl(r) })
}

// isID reports whether s is a valid ID. The largest 32-bit value is invalid, because system calls treat it as "no change".
func isID(s string) bool {
	n, err := strconv.ParseUint(s, 10, 32)
	return err == nil && n < 1<<32-1
}
