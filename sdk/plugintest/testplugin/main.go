// Command testplugin is a plugin of every kind for tests of plugintest and the plugin host. It either follows its contract
// or breaks it in one way. The name of the binary selects the kind and the mode: KIND-MODE, such as isolator-good.
//
//	good        follows the contract
//	hangs       never returns from a call
//	stopped     stops itself with SIGSTOP at the first call
//	dies        exits at the first call
//	lies        returns invalid answers
//	floods      writes far too much to standard error, partly without line breaks
//	greedy      uses half a gigabyte of memory at the first call, once: it leaves a file KIND-greedy.fed next to the binary
//	grandchild  starts a detached process that keeps the plugin's output open
//	old         has an unknown version of the contract
//	mute        prints no handshake
//	garbage     prints something else instead of the handshake
//	early       exits before the handshake
//	elsewhere   listens on a socket outside its folder
//	protocol    has another version of go-plugin's protocol
//	deaf        ignores SIGTERM
//	mumbles     returns a warning without a text
//	single      exits if it's called while another call is in progress (authorizers, isolators)
//	stays       doesn't end when it's asked to (authorizers)
//	fibs        returns invalid answers from PolicyToolsService (authorizers)
//	toolless    doesn't have PolicyToolsService (authorizers)
//	clean       ends streams without an error when it drains (isolators)
//	hoards      opens a file for each container and never closes it (isolators)
//	litters     creates a folder in the container's sandbox (isolators)
//	claims      claims containers, but can't launch them (isolators)
//	denies      doesn't let containers use the plan's devices (isolators)
//	changes     returns a different plan each time (isolators)
//	keeps       does nothing in Cleanup (isolators)
//	strict      fails in Cleanup if there is nothing to clean up (isolators)
//	forgets     never returns unknown containers (isolators)
//	disowns     returns all containers as unknown (isolators)
//	alarms      reports that each container has reached a limit (isolators)
//	restarts    does the work again if a call is repeated while it's running (isolators)
//	bare        doesn't use go-plugin, and returns invalid answers (authorizers)
//	certified   like bare, with a certificate in the handshake that nobody asked for
//
// Allocators that ignore something:
//
//	unsuppressed  suppressed roles
//	unfiltered    filters
//	unchanged     changes of agents
//	unrefused     refusals of proposals
//	unreturned    resources that frameworks return
//	unused        what frameworks have when the plugin starts
//	waiting       that no more agents are expected back
//
// Other allocators:
//
//	unexplained  returns no reasons from Explain
//	renumbers    starts over with its IDs after each snapshot
//	fragile      exits when an agent is removed
//	rescinds     rescinds its offers when a framework is added, which is allowed
//	vague        rescinds its offers at once, without saying on which agents
//	withholds    proposes nothing more after a request, and doesn't say why a framework waits
//	seizes       takes back a task that isn't borrowing
//
// Authorizers:
//
//	permissive  Filter allows everything, unlike Authorize
//	unsteady    returns different decisions, although the first one is still valid
//	revises     Revisions sends another revision than answers have
//	renames     changes the revision with each restart
//	brittle     exits when a call is cancelled
//
// Isolators that start containers and contribute resources:
//
//	wrongpid    returns the ID of a process that isn't the container's
//	lenient     starts containers without confining them
//	earlywait   returns an exit status while the container is running
//	unsignalled ignores signals
//	abandons    ends containers when it drains
//	nonsense    contributes reserved resources
//	ghosts      has more unhealthy resources than it contributes
//	vanishes    ends the stream of resources
//
// Volume plugins:
//
//	moves       returns a different path each time
//	forgets     doesn't remember mounted volumes after a restart
//	wipes       deletes all volumes in Recover
//	shares      uses the same folder for all volumes
//	counts      needs one Unmount for each Mount
//	grabs       returns volumes of other agents in Recover
//	hides       lists only mounted volumes
//	shrinks     lets GrowVolume make a volume smaller
//	empties     loses the contents in GrowVolume
//	reckless    deletes mounted volumes
//	hoards      deletes nothing
//	invents     creates a volume that must exist
//	careless    doesn't validate requests
//
// Plugins that read shared documents:
//
//	reads       follows the contract (allocators, authorizers, hooks, isolators)
//	picky       rejects documents that it doesn't know (authorizers)
//	trespasses  writes the documents of others (authorizers)
//
// Other kinds:
//
//	forgets     refuses output that doesn't begin at offset 0 (loggers)
//	changes     gives the agent other attributes each time (hooks)
//	idle        has no points, which is allowed, and creates the file "started" (hooks)
//	escapes     reads files outside its folder (secrets)
//	nameless    has a scheme without a name (authenticators), or a blank audience (secrets)
//	tells       logs credentials (authenticators)
//	quotes      quotes credentials when it rejects them (authenticators)
package main

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

// Config is the configuration of all modes.
type Config struct {
	Marker string        `config:"marker" default:"none" doc:"Appears in answers."`
	Level  int           `config:"level" default:"1" min:"0" max:"9" doc:"A number."`
	Pause  time.Duration `config:"pause" default:"0s" doc:"How long each call takes."`
	Path   string        `config:"path" doc:"A file that must exist."`
	Secret string        `config:"secret,sensitive" doc:"A secret."`
	Rules  []Rule        `config:"rule" doc:"Blocks."`
}

// Rule is a block in the configuration.
type Rule struct {
	Name string `config:"name,required" doc:"Not \"bad\"."`
}

// loudest is the level that causes a warning.
const loudest = 9

func (c Config) check(h sdk.Host, mode string) error {
	if c.Level == loudest {
		h.Warn(fmt.Errorf("level %d is very loud", loudest), "level")
	}
	if mode == "mumbles" {
		h.Warn(errors.New(""), "elsewhere")
	}
	if c.Path != "" {
		if _, err := os.Stat(c.Path); err != nil {
			return sdk.ConfigError(err, "path")
		}
	}
	for i, r := range c.Rules {
		if r.Name == "bad" {
			return sdk.ConfigError(fmt.Errorf("the rule is bad"), "rule", i, "name")
		}
	}
	return nil
}

func main() {
	kind, mode, _ := strings.Cut(strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe"), "-")
	misbehaveEarly(kind, mode)
	switch kind {
	case "allocator":
		if mode == "rescinds" || mode == "vague" {
			serve.EventAllocator("test", version, newRescinder(mode))
			return
		}
		if mode == "withholds" || mode == "seizes" {
			serve.EventAllocator("test", version, newSharer(mode))
			return
		}
		if deafModes[mode] {
			serve.EventAllocator("test", version, newDeafAllocator(mode))
			return
		}
		serve.Allocator("test", version, newAllocator(mode), serve.Doc("Offers everything that is free."))
	case "authorizer":
		if mode == "toolless" {
			serve.Authorizer("test", version, newToolless)
			return
		}
		serve.Authorizer("test", version, newAuthorizer(mode), serve.Doc("Allows what does not begin with no."))
	case "isolator":
		switch mode {
		case "lenient", "wrongpid", "earlywait", "nonsense", "ghosts", "vanishes", "unsignalled", "abandons":
			serve.Isolator("test", version, newLauncher(mode))
		case "pretends", "clings":
			serve.Isolator("test", version, newPretender(mode), serve.Abilities(pretended...))
		}
		serve.Isolator("test", version, newIsolator(mode), serve.Doc("Keeps a file for each container."))
	case "volume":
		if slices.Contains([]string{"hides", "shrinks", "empties", "reckless", "hoards"}, mode) {
			serve.Volume("test", version, newManager(mode))
		}
		if mode == "invents" {
			serve.Volume("test", version, newFalseCopier)
		}
		serve.Volume("test", version, newVolume(mode), serve.Doc("Keeps volumes as folders."))
	case "logger":
		serve.Logger("test", version, newSmall(mode))
	case "hook":
		if mode == "idle" {
			serve.Hook("test", version, newIdle)
		}
		serve.Hook("test", version, newSmall(mode))
	case "secret":
		serve.Secret("test", version, newSmall(mode))
	case "oversubscription":
		serve.Oversubscription("test", version, newSmall(mode))
	case "authenticator":
		serve.Authenticator("test", version, newSmall(mode))
	default:
		fmt.Fprintf(os.Stderr, "unknown kind %q\n", kind)
		os.Exit(1)
	}
}

const version = "1.2.3"

// misbehaveEarly handles the modes that break the contract before the host connects.
func misbehaveEarly(kind, mode string) {
	switch mode {
	case "mute":
		forever()
	case "garbage":
		fmt.Println("Hello! I am a plugin.")
		forever()
	case "early":
		fmt.Fprintln(os.Stderr, "the moon is in the wrong phase")
		os.Exit(3)
	case "elsewhere":
		fmt.Println("1|1|unix|/run/elsewhere.sock|grpc|")
		forever()
	case "protocol":
		fmt.Println("1|0|unix|/run/elsewhere.sock|grpc|")
		forever()
	case "deaf":
		signal.Ignore(syscall.SIGTERM)
	case "bare", "certified":
		serveBare(mode == "certified")
	case "old":
		serveOld(kind)
	case "lies":
		serveLies(kind)
	case "clean":
		serveClean(false)
	case "restarts":
		serveClean(true)
	case "careless":
		serveCareless()
	case "reads", "picky":
		serveReader(kind, mode)
	case "trespasses":
		serveTrespasser(kind)
	case "stays":
		signal.Ignore(syscall.SIGTERM)
		_ = os.Unsetenv(handshake.WatchStdin)
		serveBare(false)
	}
}

// calls is the number of calls in progress, in the mode single.
var calls atomic.Int32

// misbehave handles the modes that break the contract in a call.
func misbehave(mode string) {
	switch mode {
	case "hangs":
		forever()
	case "stopped":
		stop()
	case "greedy":
		grab()
	case "single":
		if calls.Add(1) > 1 {
			misbehave("dies")
		}
		time.Sleep(10 * time.Millisecond)
		calls.Add(-1)
	case "dies":
		// Use the file descriptor, as Go's runtime does for a panic. go-plugin has replaced os.Stderr.
		fmt.Fprintln(os.NewFile(2, "stderr"), "panic: as asked for")
		os.Exit(7)
	}
}

// forever never returns.
func forever() {
	for {
		time.Sleep(time.Hour)
	}
}

// start handles the modes that break the contract in Configure.
func start(mode string) error {
	switch mode {
	case "floods":
		flood()
	case "grandchild":
		return startGrandchild()
	}
	return nil
}
