package jobproto

import (
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// The string literals in this file are exactly what release 0.1.0 writes and reads.

func TestResolverOfTheRelease(t *testing.T) {
	t.Parallel()
	const variable = "MEZZO_DNS=ml.mezzo KEY2 10.0.0.1:5055 [fd00::1]:5055"
	servers := []netip.AddrPort{netip.MustParseAddrPort("10.0.0.1:5055"), netip.MustParseAddrPort("[fd00::1]:5055")}
	if got := ResolverVariable + "=" + FormatResolver("ml.mezzo", "KEY2", servers); got != variable {
		t.Errorf("the scheduler writes %q", got)
	}
	found := &isolator.Resolver{
		Domain: "ml.mezzo", Key: "KEY2", Servers: []string{"10.0.0.1:5055", "[fd00::1]:5055"}, Masters: []string{"m:5050"}, OwnNetworkOnly: true,
	}
	for image, want := range map[*isolator.Image]*isolator.Resolver{nil: found, {Env: []string{"A=b"}}: found, {Env: []string{variable}}: nil} {
		env, got := TakeResolver([]string{"MEZZO_DNS=x=y", "A=b", variable}, image, found.Masters, true)
		if !reflect.DeepEqual(got, want) || !slices.Equal(env, []string{"A=b"}) {
			t.Errorf("with the image %v: got %+v, and the task gets %q", image, got, env)
		}
	}
}

func TestInvalidResolvers(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"", "ml.mezzo KEY2", "mezzo KEY2 10.0.0.1:5055", "ml.mezzo KEY2 example.test:5055", "ml.mezzo KEY2 [fe80::1%\xff]:5055",
		"ml.mezzo KEY2" + strings.Repeat(" 10.0.0.1:5055", MaxServers+1),
	} {
		if env, r := TakeResolver([]string{"MEZZO_DNS=" + text}, nil, nil, false); r != nil || len(env) > 0 {
			t.Errorf("%q: got %+v, and the task gets %q", text, r, env)
		}
	}
}

func TestSessionOfTheRelease(t *testing.T) {
	t.Parallel()
	args := []string{"mezzo:replace-files", "SIGHUP SIGUSR1", "/etc/a", "one\n", "b", ""}
	if got := ReplaceArguments([]string{"SIGHUP", "SIGUSR1"}); !slices.Equal(got, args[:2]) {
		t.Errorf("the scheduler writes %q", got)
	}
	want := isolator.ReplaceFilesRequest{
		Container: isolator.Container{ID: "c"}, Identity: &isolator.Identity{UID: 7}, Signals: []string{"SIGHUP", "SIGUSR1"},
		Files: []isolator.File{{Path: "/etc/a", Content: []byte("one\n")}, {Path: "b", Content: []byte{}}},
	}
	session := isolator.EnterRequest{Container: want.Container, Identity: want.Identity, Command: isolator.Command{Args: args}}
	if got, err := ParseSession(session); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	for _, n := range []int{0, 1, 2, 3, 5} {
		if _, err := ParseSession(isolator.EnterRequest{Command: isolator.Command{Args: args[:n]}}); err == nil {
			t.Errorf("%q is accepted", args[:n])
		}
	}
}

func TestOutputOfTheRelease(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		unhandled      string
		err            error
		stdout, stderr string
		code           uint32
	}{
		{"", nil, "replaced\n", "", 0},
		{"SIGHUP", nil, "", "no process handles SIGHUP\n", 1},
		{"", errors.New("refused"), "", "refused\n", 1},
	} {
		if stdout, stderr, status := Output(c.unhandled, c.err); stdout != c.stdout || stderr != c.stderr || status.Code != c.code || !status.Known {
			t.Errorf("%+v: got %q, %q, %+v", c, stdout, stderr, status)
		}
	}
}
