// Package jobproto defines how the job scheduler asks an agent for service discovery. Mesos's API has no fields for
// that. So the scheduler sends a task's resolver in an environment variable, and sends new file contents as a session's
// command. These two formats must never change, because policies see them.
//
// If a runtime has isolator.CanDiscover, the agent turns the variable into LaunchRequest.Resolver, and the session into
// a call of ReplaceFiles. Other runtimes get both unchanged.
//
// The package imports only initproto and the SDK's contracts.
package jobproto

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

const (
	// ResolverVariable holds a task's resolver: the domain, the key and the servers, separated by spaces.
	ResolverVariable = "MEZZO_DNS"
	// MaxServers is the maximum number of servers in a resolver.
	MaxServers = 7
	// MoveResolvers is a subcommand of isolator-linux that switches running containers to other DNS servers. Its arguments
	// are the data folder of the agent's plugins, the port of the old servers, and the host:port of each new server.
	MoveResolvers = "move-resolvers"

	// ReplaceFiles is the command of a session that replaces files. The first argument is a space-separated list of
	// signal names. The rest are the path and the content of each file.
	ReplaceFiles = initproto.ReplaceFiles
	// Replaced is the output of ReplaceFiles if all went well.
	Replaced = initproto.Replaced
	// Unhandled, followed by a signal's name, is the output if the files were replaced, but no process handles that signal.
	Unhandled = initproto.Unhandled
)

// FormatResolver returns a value for ResolverVariable.
func FormatResolver(domain, key string, servers []netip.AddrPort) string {
	fields := []string{domain, key}
	for _, s := range servers {
		fields = append(fields, s.String())
	}
	return strings.Join(fields, " ")
}

// TakeResolver removes ResolverVariable from env, and returns the parsed resolver, or nil. It ignores a value that the
// image set, because that value isn't from a scheduler. The image may be nil.
func TakeResolver(env []string, image *isolator.Image, masters []string, ownNetworkOnly bool) (rest []string, r *isolator.Resolver) {
	for _, v := range env {
		text, found := strings.CutPrefix(v, ResolverVariable+"=")
		if !found {
			rest = append(rest, v)
		} else if image == nil || !slices.Contains(image.Env, v) {
			r = parseResolver(text)
		}
	}
	if r != nil {
		r.Masters, r.OwnNetworkOnly = masters, ownNetworkOnly
	}
	return rest, r
}

var resolverShape = regexp.MustCompile(`^[a-z0-9-]+(\.[a-z0-9_-]+)+ [[:alnum:]]+( [!-~]+)+$`)

// parseResolver returns nil if the text is invalid. The text is untrusted, because any tenant can set it.
func parseResolver(text string) *isolator.Resolver {
	if len(text) > 1024 || !resolverShape.MatchString(text) {
		return nil
	}
	fields := strings.Split(text, " ")
	invalid := func(server string) bool { _, err := netip.ParseAddrPort(server); return err != nil }
	if len(fields[2:]) > MaxServers || slices.ContainsFunc(fields[2:], invalid) {
		return nil
	}
	return &isolator.Resolver{Domain: fields[0], Key: fields[1], Servers: fields[2:]}
}

// ReplaceArguments returns the beginning of an argument vector for ReplaceFiles. Append the path and the content of each file.
func ReplaceArguments(signals []string) []string {
	return []string{ReplaceFiles, strings.Join(signals, " ")}
}

// ParseSession converts a session whose command is ReplaceFiles into a ReplaceFilesRequest.
func ParseSession(session isolator.EnterRequest) (r isolator.ReplaceFilesRequest, err error) {
	args := session.Command.Args
	if len(args) < 4 || len(args)%2 != 0 {
		return r, sdk.Errorf(sdk.InvalidArgument, "the arguments must be the signals, and the path and the content of each file")
	}
	r.Container, r.Identity, r.Signals = session.Container, session.Identity, strings.Fields(args[1])
	for pair := range slices.Chunk(args[2:], 2) {
		r.Files = append(r.Files, isolator.File{Path: pair[0], Content: []byte(pair[1])})
	}
	return r, nil
}

// Output returns the output (at most a few KiB) and the exit status of a ReplaceFiles session.
func Output(unhandled string, err error) (stdout, stderr string, status isolator.ExitStatus) {
	const longest = 4 << 10
	switch {
	case err != nil:
		stderr = err.Error()
	case unhandled != "":
		stderr = Unhandled + unhandled
	default:
		return Replaced, "", isolator.ExitStatus{Known: true}
	}
	return "", stderr[:min(len(stderr), longest)] + "\n", isolator.ExitStatus{Code: 1, Known: true}
}
