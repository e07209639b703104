// Package nss looks up the machine's users and groups, including those of LDAP, SSSD and other sources of the Name Service Switch.
// Without cgo, os/user only reads /etc/passwd and /etc/group. This package runs getent for what isn't there, so local accounts never
// wait for a directory server. Its results, and its errors for unknown accounts, are those of os/user.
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

// Lookup finds a user by name. It refuses a name that a directory only accepts for another one, such as ALICE for alice, because
// policies compare names.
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

// Current returns the user of this process. If no source knows it, the environment says who it is.
func Current() (*user.User, error) {
	if u, err := LookupID(context.Background(), strconv.Itoa(os.Getuid())); err == nil {
		return u, nil
	}
	return user.Current()
}

// GroupIDs returns a user's groups, starting with the primary one. A user from /etc/passwd only gets those in /etc/group.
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

// Names returns the names that getent has for some IDs. Without IDs, it returns all that the sources are willing to list. It returns
// nothing if the local file is the only source.
func Names(ctx context.Context, in Database, ids ...uint32) (map[uint32]string, error) {
	var keys []string
	for _, id := range ids {
		keys = append(keys, strconv.FormatUint(uint64(id), 10))
	}
	all, err := query(ctx, in, keys...)
	names := map[uint32]string{}
	for _, e := range slices.Backward(all) {
		id, _ := strconv.ParseUint(e.id, 10, 32) // query has checked it
		names[uint32(id)] = e.name
	}
	return names, err
}

// isName reports whether an account could have a name, and getent wouldn't take it for an ID.
func isName(s string) bool {
	const longest = 256 // LOGIN_NAME_MAX
	return len(s) <= longest && strings.TrimLeft(s, " +-0123456789") != "" &&
		!strings.ContainsFunc(s, func(r rune) bool { return r == ':' || unicode.IsControl(r) })
}

// isID reports whether s is a valid ID. The largest number isn't one: system calls take it for "no change".
func isID(s string) bool {
	n, err := strconv.ParseUint(s, 10, 32)
	return err == nil && n < 1<<32-1
}
