package plugintest_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/plugintest"
)

// badPlugin is a plugin that breaks a rule, the check that must find it, and a part of what that must report.
type badPlugin struct{ kind, mode, check, problem string }

// badPlugins has at least one plugin for each check. Checks that all kinds have in common need only one kind.
var badPlugins = []badPlugin{
	{"authorizer", "mute", "start and handshake", "no handshake"},
	{"authorizer", "garbage", "start and handshake", "Hello! I am a plugin"},
	{"authorizer", "early", "start and handshake", "ended during its start"},
	{"authorizer", "elsewhere", "start and handshake", "/run/elsewhere.sock"},
	{"authorizer", "protocol", "start and handshake", "want 1|1"},
	{"allocator", "old", "describe", "without mezzo."},
	{"authorizer", "old", "describe", "without mezzo."},
	{"isolator", "old", "describe", "without mezzo."},
	{"volume", "old", "describe", "without mezzo."},
	{"authorizer", "mumbles", "configure", "a warning about the configuration has no summary"},
	{"isolator", "clean", "reject bad configurations", "Configure accepts invalid JSON"},
	{"authorizer", "bare", "TLS", "--tls off"},
	{"isolator", "clean", "drain", "a call after Drain returns"},
	{"isolator", "clean", "drain with an open stream", "Watch ends with EOF when the plugin drains"},
	{"authorizer", "stays", "end on Shutdown", "is still running"},
	{"authorizer", "stays", "end on SIGTERM", "is still running"},
	{"authorizer", "stays", "end with the host", "is still running"},
	{"authorizer", "grandchild", "nothing left behind", "which the plugin started, has ended"},
	{"isolator", "hoards", "nothing left behind", "closes the files that it has opened"},
	{"authorizer", "floods", "output", "bytes"},
	{"authorizer", "picky", "documents: updates", "a document whose name it doesn't know"},
	{"authorizer", "trespasses", "documents: writes", "mezzo/teams: it belongs to another owner"},

	{"allocator", "unfiltered", "propose free resources", "resources that one framework declined are proposed to the other"},
	{"allocator", "unrefused", "propose again after a refusal", "refused proposals are made again"},
	{"allocator", "unreturned", "propose returned resources", "until all agents are proposed"},
	{"allocator", "unsuppressed", "respect suppression", "is for framework-1, which is suppressed"},
	{"allocator", "unfiltered", "respect filters", "its filter"},
	{"allocator", "waiting", "propose after a failover", "when no more are expected"},
	{"allocator", "vague", "propose returned resources", "a rescission has no framework or no agent"},
	{"allocator", "withholds", "requests", "after a request was withdrawn"},
	{"allocator", "seizes", "requests", "which isn't borrowing"},
	{"allocator", "withholds", "shares and usage", "a waiter without a code or text"},
	{"allocator", "unchanged", "follow the cluster", "which is inactive"},
	{"allocator", "renumbers", "new snapshot", "isn't greater than the one before"},
	{"allocator", "unused", "kill and recover", "is free"},
	{"allocator", "unexplained", "explain", "Explain returns no reason"},
	{"allocator", "renumbers", "close the stream", "IDs must increase"},
	{"allocator", "fragile", "invalid updates", "the process has ended"},

	{"authorizer", "lies", "decide", "returns 3 decisions, want 1"},
	{"authorizer", "lies", "large requests", "larger than max"},
	{"authorizer", "unsteady", "decide on every action", "a second request gets a different answer"},
	{"authorizer", "permissive", "filter matches decisions", "Filter's predicate is true, but Authorize's decision is false"},
	{"authorizer", "revises", "report the policy's revision", `the revision is "another" in Revisions`},
	{"authorizer", "single", "concurrent requests", "one of 20 concurrent calls"},
	{"authorizer", "brittle", "cancellation", "the process has ended"},
	{"authorizer", "lies", "invalid requests", "gets 3 decisions, want 1"},
	{"authorizer", "renames", "same revision after a restart", "although the policy is the same"},
	{"authorizer", "fibs", "policy tools", "has no name"},
	{"authorizer", "fibs", "policy tools: explain", `with the revision ""`},
	{"authorizer", "fibs", "policy tools: no configuration", `has the severity ""`},
	{"authorizer", "fibs", "policy tools: invalid requests", "returns <nil>, want INVALID_ARGUMENT"},

	{"isolator", "litters", "valid plan", "Prepare created shared in the container's sandbox"},
	{"isolator", "claims", "valid plan", "the plan claims the container, but the plugin doesn't have"},
	{"isolator", "keeps", "container life cycle", "Usage returns the container after Cleanup"},
	{"isolator", "denies", "devices of the plan", "can't open a device of the plan"},
	{"isolator", "disowns", "kill and recover", "as unknown, although it's in the request"},
	{"isolator", "forgets", "kill before the handle is saved", "although Usage still knows it"},
	{"isolator", "alarms", "watch", "although the container only sleeps"},
	{"isolator", "single", "concurrent containers", "one of 8 concurrent calls"},
	{"isolator", "strict", "cancellation", "there is nothing to clean up"},
	{"isolator", "clean", "invalid requests", "succeeds, want INVALID_ARGUMENT"},
	{"isolator", "changes", "repeated operations", "Prepare with another operation_id returns a different plan"},
	{"isolator", "restarts", "join running work", "so the work was done more than once"},
	{"isolator", "nonsense", "contributed resources", "widgets(reservations: [(STATIC,ops)]):4"},
	{"isolator", "ghosts", "contributed resources", "widgets:5 is unhealthy, but the plugin only contributes widgets:4"},
	{"isolator", "vanishes", "contributed resources", "Resources ended ("},
	{"isolator", "lenient", "confinement", "but Launch asked for"},
	{"isolator", "wrongpid", "launched container life cycle", "isn't part of the container"},
	{"isolator", "earlywait", "launched container life cycle", "Wait returned although the container is still running"},
	{"isolator", "earlywait", "repeated launch", "but the first call returned"},
	{"isolator", "unsignalled", "signals", "Wait hasn't returned"},
	{"isolator", "earlywait", "launched containers outlive the plugin", "want code 5 and signal 0"},
	{"isolator", "abandons", "drain while waiting", "the container ended when the plugin drained"},
	{"isolator", "pretends", "input", "Input for a command without input returns <nil>"},
	{"isolator", "pretends", "terminal", `want "24 80`},
	{"isolator", "pretends", "sessions", "the session's stdout"},
	{"isolator", "pretends", "sessions: terminal and signals", "the session's stdout"},
	{"isolator", "pretends", "sessions: users", "Inspect returns the memo"},
	{"isolator", "clings", "sessions: end with the caller", "the session's command has ended after the caller has left"},
	{"isolator", "pretends", "command checks", "want exit code 3"},
	{"isolator", "pretends", "network checks", "want the status code 418"},
	{"isolator", "pretends", "nested containers", `want "kit-parent`},
	{"isolator", "pretends", "grace period", "Wait returned although the container is still running"},
	{"isolator", "pretends", "secrets", "has the command's secret"},
	{"isolator", "pretends", "volumes", `want "shared`},
	{"isolator", "pretends", "rotated output", "stdout has 3000 bytes"},
	{"isolator", "pretends", "held ports", "didn't connect"},
	{"isolator", "pretends", "container states", "for a container that has ended"},
	{"isolator", "pretends", "changing mounts", `want "running\nmounted`},
	{"isolator", "pretends", "opening networks", `want "0`},
	{"isolator", "pretends", "user namespaces", `want "0 `},
	{"isolator", "pretends", "own limits", "Usage leaves out"},
	{"isolator", "pretends", "root without capabilities", `want "CapEff`},
	{"isolator", "pretends", "privileged containers", `want "closed`},
	{"isolator", "pretends", "private files", `want "written`},
	{"isolator", "pretends", "read-only root", `want "read-only`},
	{"isolator", "pretends", "the machine's processes", `want "own`},
	{"isolator", "pretends", "replacing files", `want "first`},
	{"isolator", "pretends", "names of jobs", `want "192.0.2.7`},
	{"isolator", "pretends", "images", "PrepareImage before OpenImages returns <nil>"},

	{"volume", "moves", "mount and unmount", "a second Mount returns"},
	{"volume", "shares", "mount and unmount", "two volumes have the same path"},
	{"volume", "counts", "mount and unmount", "which must undo every Mount"},
	{"volume", "forgets", "kill and recover", "which is still mounted"},
	{"volume", "wipes", "kill and recover", "a file is missing from a used volume"},
	{"volume", "grabs", "kill and recover", "Recover returns a volume of another agent"},
	{"volume", "hides", "list, grow and delete", "ListVolumes doesn't return"},
	{"volume", "shrinks", "list, grow and delete", "GrowVolume to a smaller size returns <nil>"},
	{"volume", "empties", "list, grow and delete", "a file is missing from the volume after GrowVolume"},
	{"volume", "reckless", "list, grow and delete", "DeleteVolume of a mounted volume returns <nil>"},
	{"volume", "hoards", "list, grow and delete", "still returns"},
	{"volume", "invents", "identify and copy", "a missing volume that must exist returns <nil>"},
	{"volume", "careless", "invalid requests", "Mount with a path as the name returns <nil>"},

	{"logger", "lies", "write and close", "not text"},
	{"logger", "forgets", "kill and continue", "at offset 4"},
	{"logger", "single", "concurrent calls", ""},
	{"hook", "lies", "valid changes", "isn't an IP address"},
	{"hook", "changes", "same agent after a restart", "after a restart, but returned"},
	{"hook", "single", "concurrent calls", ""},
	{"secret", "lies", "unknown secret", "has a value"},
	{"secret", "escapes", "hostile references", "returns OK"},
	{"secret", "nameless", "audience", "without white space"},
	{"secret", "single", "concurrent calls", ""},
	{"authenticator", "lies", "wrong credentials", `accepted as "root"`},
	{"authenticator", "tells", "wrong credentials", "printed the credentials"},
	{"authenticator", "nameless", "scheme", "invalid scheme"},
	{"authenticator", "single", "concurrent calls", ""},
	{"oversubscription", "lies", "empty agent", "the agent has only 0"},
	{"oversubscription", "lies", "changing usage", "holds no revocable resources"},
	{"oversubscription", "single", "concurrent calls", ""},
}

// Each check finds a plugin that breaks its rule, and no check is without such a plugin.
func TestBad(t *testing.T) {
	t.Parallel()
	all := slices.Clone(badPlugins)
	for _, kind := range kinds {
		common, own := plugintest.Checks(kind)
		for _, check := range append(common, own...) {
			if !slices.ContainsFunc(badPlugins, func(b badPlugin) bool {
				return b.check == check && (b.kind == kind || !slices.Contains(own, check))
			}) {
				t.Errorf("no bad plugin fails the check %q of %ss: add one to testplugin and to badPlugins", check, kind)
			}
		}
		for _, mode := range []string{"hangs", "stopped", "dies", "lies"} {
			all = append(all, badPlugin{kind, mode, own[0], ""})
		}
	}
	for _, b := range all {
		t.Run(b.kind+"/"+b.mode+"/"+b.check, func(t *testing.T) {
			t.Parallel()
			b.mustFail(t)
		})
	}
}

// mustFail runs the check. Some plugins are only found because they do nothing until the timeout. It's short, so that this is
// quick. If the machine is too busy for that, the check can report something else; then there's a second attempt with more time.
func (b badPlugin) mustFail(t *testing.T) {
	o := plugintest.Options{Kind: b.kind, Binary: as(t, b.kind, b.mode), Config: `{"marker":"kit"}`}
	var r plugintest.Result
	for _, o.Timeout = range []time.Duration{2 * time.Second, 30 * time.Second} {
		r = plugintest.VerifyOne(t.Context(), o, b.check)
		if !r.Passed() && strings.Contains(strings.Join(r.Problems, "\n"), b.problem) {
			return
		}
	}
	t.Errorf("want the problem %q, got %+v", b.problem, r)
}
