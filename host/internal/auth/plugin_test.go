package auth

import (
	"encoding/base64"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/authenticator"
)

// onePassword is a plugin that accepts alice:right. As the real client does, it ignores spaces around the credentials.
type onePassword struct{ Plugin }

func (onePassword) Authenticate(r *http.Request) (authenticator.Result, error) {
	if strings.HasSuffix(r.Header.Get("Authorization"), " "+base64.StdEncoding.EncodeToString([]byte("alice:right"))) {
		return authenticator.Result{Principal: "alice"}, nil
	}
	return authenticator.Result{Rejected: "wrong"}, nil
}

// Another spelling of the header doesn't get around the limit on guesses.
func TestGuessingAPluginsPassword(t *testing.T) {
	t.Parallel()
	a := FromPlugin(onePassword{}, slog.New(slog.DiscardHandler))
	try := func(scheme, secret string) error {
		header := http.Header{"Authorization": {scheme + base64.StdEncoding.EncodeToString([]byte("alice:"+secret))}}
		_, err := a.Authenticate(&http.Request{Header: header, RemoteAddr: "192.0.2.1:1"})
		return err
	}
	if err := try("Basic ", "right"); err != nil {
		t.Fatal(err)
	}
	for range 2 * freeGuesses {
		_ = try("Basic  ", "wrong")
	}
	if try("Basic  ", "right") == nil {
		t.Error("with two spaces, a client can guess without waiting")
	}
}

// counting is a plugin that counts its calls.
type counting struct {
	onePassword

	calls int
}

func (c *counting) Authenticate(r *http.Request) (authenticator.Result, error) {
	c.calls++
	return c.onePassword.Authenticate(r)
}

// The plugin's speed could tell a waiting client whether its guess is right.
func TestPluginIsNotAskedWhileAGuesserWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		plugin, r := &counting{}, &http.Request{Header: http.Header{}, RemoteAddr: "192.0.2.1:1"}
		a := FromPlugin(plugin, slog.New(slog.DiscardHandler))
		r.SetBasicAuth("alice", "wrong")
		for range 100 {
			_, _ = a.Authenticate(r)
		}
		if plugin.calls != freeGuesses {
			t.Errorf("the plugin has checked %d guesses", plugin.calls)
		}
	})
}

// lenient is a plugin that accepts alice:right. Like a directory, it ignores case and spaces in names. Like a C library, it ignores what follows
// a zero byte. It also ignores spaces and invisible characters around the password.
type lenient struct{ Plugin }

func (lenient) Authenticate(r *http.Request) (authenticator.Result, error) {
	name, secret, _ := r.BasicAuth()
	secret, _, _ = strings.Cut(secret, "\x00")
	if strings.EqualFold(strings.TrimSpace(name), "alice") && strings.Trim(secret, " \u00ad") == "right" {
		return authenticator.Result{Principal: "alice"}, nil
	}
	return authenticator.Result{Rejected: "wrong"}, nil
}

func TestOtherSpellingsOfAGuessWaitToo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct{ name, padding string }{
			{"aLice", ""},
			{" alice ", ""},
			{"alice", strings.Repeat(" ", 30)},
			{"alice", strings.Repeat("\u00ad", 30)},
			{"alice", "\x00" + strings.Repeat("x", 30)},
		} {
			a, r := FromPlugin(lenient{}, slog.New(slog.DiscardHandler)), &http.Request{Header: http.Header{}, RemoteAddr: "192.0.2.1:1"}
			r.SetBasicAuth("alice", "wrong")
			for range freeGuesses {
				_, _ = a.Authenticate(r)
			}
			r.SetBasicAuth(c.name, "right"+c.padding)
			if _, err := a.Authenticate(r); err == nil {
				t.Errorf("with %q, a client can guess without waiting", c)
			}
		}
	})
}

// slowToReject is a plugin that delays its answer to a wrong password, as PAM does.
type slowToReject struct {
	onePassword

	calls atomic.Int64
}

func (s *slowToReject) Authenticate(r *http.Request) (authenticator.Result, error) {
	s.calls.Add(1)
	result, err := s.onePassword.Authenticate(r)
	if result.Principal == "" {
		time.Sleep(2 * time.Second) // fake time
	}
	return result, err
}

// Otherwise, the right one among many guesses would be accepted before the wrong ones have started the next wait.
func TestOneGuessIsCheckedAfterEachWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		plugin := &slowToReject{}
		a := FromPlugin(plugin, slog.New(slog.DiscardHandler))
		try := func(secret string) error {
			r := &http.Request{Header: http.Header{}, RemoteAddr: "192.0.2.1:1"}
			r.SetBasicAuth("alice", secret)
			_, err := a.Authenticate(r)
			return err
		}
		for range freeGuesses {
			_ = try("wrong")
		}
		time.Sleep(maxGuessWait) // fake time
		var guesses sync.WaitGroup
		for range 7 {
			guesses.Go(func() { _ = try("wrong") })
		}
		synctest.Wait()
		err := try("right")
		if guesses.Wait(); err == nil || plugin.calls.Load() != freeGuesses+1 {
			t.Errorf("the plugin has checked %d guesses at once; the right one got %v", plugin.calls.Load()-freeGuesses, err)
		}
		time.Sleep(maxGuessWait) // fake time
		if err := try("right"); err != nil {
			t.Errorf("after the wait: %v", err)
		}
	})
}
