package nss

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"runtime"
	"slices"
	"strings"
	"time"
)

// Database is the name of an account database, as it appears in /etc/nsswitch.conf.
type Database string

// The databases.
const (
	Users  Database = "passwd"
	Groups Database = "group"
)

const (
	timeout = 10 * time.Second
	// maxOutput limits getent's output, in bytes. The limit is high because a group's line lists all of its members.
	maxOutput = 16 << 20
	// notFound is getent's exit status if a key has no entry.
	notFound = 2
)

// entry is a parsed line in the format of /etc/passwd or /etc/group.
type entry struct {
	name, id            string
	gid, fullName, home string // these fields are empty for a group
}

func (e *entry) user() *user.User {
	if e == nil {
		return nil
	}
	return &user.User{Username: e.name, Uid: e.id, Gid: e.gid, Name: e.fullName, HomeDir: e.home}
}

func (e *entry) group() *user.Group {
	if e == nil {
		return nil
	}
	return &user.Group{Name: e.name, Gid: e.id}
}

// find returns the entry for a name or an ID. The last argument is the error to return if there is no such entry.
func find(ctx context.Context, in Database, key string, unknown error) (*entry, error) {
	all, err := query(ctx, in, key)
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, unknown
	}
	return &all[0], nil
}

func query(ctx context.Context, in Database, keys ...string) ([]entry, error) {
	if !hasOtherSources(in) {
		return nil, nil
	}
	out, err := getent(ctx, string(in), keys...)
	if err != nil {
		return nil, err
	}
	var all []entry
	for line := range strings.Lines(out) {
		switch f := strings.Split(strings.TrimSuffix(line, "\n"), ":"); {
		case in == Users && len(f) == 7 && isID(f[2]) && isID(f[3]):
			fullName, _, _ := strings.Cut(f[4], ",")
			all = append(all, entry{name: f[0], id: f[2], gid: f[3], fullName: fullName, home: f[5]})
		case in == Groups && len(f) == 4 && isID(f[2]):
			all = append(all, entry{name: f[0], id: f[2]})
		default:
			return nil, fmt.Errorf("getent %s printed %.100q, which isn't an entry", in, line)
		}
	}
	return all, nil
}

// hasOtherSources reports whether the machine gets accounts from anywhere besides local files, in which case getent is
// needed. It returns false on macOS and Windows, where os/user already asks the system.
func hasOtherSources(in Database) bool {
	if runtime.GOOS != "linux" {
		return false
	}
	text, _ := os.ReadFile("/etc/nsswitch.conf") // if this file is missing, the C library uses only local files
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		if name, sources, _ := strings.Cut(line, ":"); strings.TrimSpace(name) == string(in) {
			return slices.ContainsFunc(strings.Fields(sources), func(s string) bool { return s != "files" })
		}
	}
	return false
}

// getent runs the getent program and returns its output. A key without an entry isn't an error.
func getent(ctx context.Context, database string, keys ...string) (string, error) {
	ctx, stop := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no answer within %v; is the directory server reachable?", timeout))
	defer stop()
	program := "getent"
	if os.Getenv("PATH") == "" {
		program = "/usr/bin/getent"
	}
	cmd := exec.CommandContext(ctx, program, append([]string{"--", database}, keys...)...)
	var out, complaint capped
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, &complaint, time.Second
	err := cmd.Run()
	switch {
	case out.full:
		return "", fmt.Errorf("getent %s printed more than %d MiB", database, maxOutput>>20)
	case err == nil, cmd.ProcessState.ExitCode() == notFound:
		return out.text.String(), nil
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case errors.Is(err, exec.ErrNotFound):
		err = fmt.Errorf("%w (install it: /etc/nsswitch.conf has other sources than files)", err)
	case complaint.text.Len() > 0:
		err = fmt.Errorf("%w: %.200q", err, bytes.TrimSpace(complaint.text.Bytes()))
	}
	return "", fmt.Errorf("run getent %s: %w", database, err)
}

// capped collects up to maxOutput bytes.
type capped struct {
	text bytes.Buffer
	full bool
}

// Write implements io.Writer.
func (c *capped) Write(b []byte) (int, error) {
	if c.full = c.text.Len()+len(b) > maxOutput; c.full {
		return 0, bytes.ErrTooLarge
	}
	return c.text.Write(b)
}
