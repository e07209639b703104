package launcher

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/secret"
)

// tokenMaster is a fake master. It signs tokens that are due for renewal after ten minutes, unless err returns an error.
type tokenMaster struct {
	err    func() error
	signed int
}

func (m *tokenMaster) sign(_ context.Context, r containerizer.TokenRequest) (containerizer.Token, error) {
	if m.err != nil && m.err() != nil {
		return containerizer.Token{}, m.err()
	}
	m.signed++
	return containerizer.Token{JWT: fmt.Sprint(r.Task, " ", r.Audience, " ", m.signed), Renew: time.Now().Add(10 * time.Minute)}, nil
}

// launching returns a launcher and a task's container. The launcher gets its tokens from m. The container has one
// secret volume per reference.
func (m *tokenMaster) launching(all ...containerizer.SecretReference) (*Launcher, *container) {
	s := containerizer.Spec{Task: "web", Scheduled: true}
	for n := range all {
		s.LocalVolumes = append(s.LocalVolumes, containerizer.LocalVolume{Path: fmt.Sprint(n), Secret: []byte{}, Reference: &all[n]})
	}
	return &Launcher{config: Config{Tokens: m.sign, LaunchTimeout: time.Minute}}, &container{spec: s, record: newRecord("", s)}
}

func TestLaunchWaitsForToken(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name        string
		err         error
		lasts, most time.Duration
		want        string
	}{
		{"the master returns", errors.New("no leader"), 30 * time.Second, 31 * time.Second, "<nil>"},
		{"the master stays away", errors.New("no leader"), time.Hour, time.Minute, "no leader (not within the launch timeout of 1m0s)"},
		{"the master refuses", sdk.Errorf(sdk.FailedPrecondition, "refused"), time.Hour, 0, "refused"},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, master := time.Now(), &tokenMaster{}
			master.err = func() error {
				if time.Since(began) < test.lasts {
					return test.err
				}
				return nil
			}
			l, c := master.launching(containerizer.SecretReference{Name: secret.IdentityName, Key: "db"})
			if err := l.getTokens(t.Context(), c, nil); !strings.HasSuffix(fmt.Sprint(err), test.want) || time.Since(began) > test.most {
				t.Errorf("%s: got %v after %v", test.name, err, time.Since(began))
			}
		})
	}
}

func TestSlowLaunchGetsFreshToken(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, c := new(tokenMaster).launching(containerizer.SecretReference{Name: secret.IdentityName, Key: "db"})
		for _, want := range []string{"web db 1", "web db 1", "web db 2"} {
			if err := l.getTokens(t.Context(), c, nil); err != nil || string(c.spec.LocalVolumes[0].Secret) != want {
				t.Errorf("the file has %q (%v), want %q", c.spec.LocalVolumes[0].Secret, err, want)
			}
			time.Sleep(6 * time.Minute)
		}
	})
}

// tokenEcho is a secret plugin that returns the request's identity token as the secret.
type tokenEcho struct{}

func (tokenEcho) Resolve(_ context.Context, r secret.ResolveRequest) ([]byte, error) {
	return []byte(r.Token), nil
}

func TestSecretPluginGetsOneToken(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		audience  string
		scheduled bool
		want      string
	}{{"vault", true, "web vault 1"}, {"", true, ""}, {"vault", false, ""}} {
		l, c := new(tokenMaster).launching(containerizer.SecretReference{Name: "a"}, containerizer.SecretReference{Name: "b"})
		l.config.Secrets, c.spec.Scheduled = tokenEcho{}, test.scheduled
		l.config.SecretAudience = func(context.Context) (string, error) { return test.audience, nil }
		if err := l.resolveSecrets(t.Context(), c, nil); err != nil {
			t.Fatal(err)
		}
		for _, v := range c.spec.LocalVolumes {
			if string(v.Secret) != test.want {
				t.Errorf("%+v: the plugin gets %q", test, v.Secret)
			}
		}
	}
}
