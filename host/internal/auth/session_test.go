package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestSessionsAreLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := NewSessions(time.Hour, func([sha256.Size]byte) {})
		_, _ = s.Begin("long", Principal{Name: "a"})
		short, _ := s.Begin(rand.Text(), Principal{Name: "a", Expires: time.Now().Add(time.Minute)})
		for range 2 * maxSessions {
			if _, err := s.Begin(rand.Text(), Principal{Name: "greedy"}); err != nil {
				t.Fatal(err)
			}
		}
		var err error
		for n := range maxSessions {
			_, err = s.Begin(rand.Text(), Principal{Name: fmt.Sprint(n)})
		}
		if !errors.Is(err, ErrTooManySessions) {
			t.Errorf("the last of too many sessions: %v", err)
		}
		began := time.Now()
		<-short.Ended
		if _, ok := s.Find("long"); !ok || time.Since(began) != time.Minute {
			t.Errorf("the short session ended after %v; the long one exists: %v", time.Since(began), ok)
		}
		time.Sleep(time.Hour)
		if _, ok := s.Find("long"); ok || len(s.byHash)+len(s.byName) > 0 {
			t.Errorf("%d sessions outlive their lifetime", len(s.byHash))
		}
	})
}

// Anybody may be able to get a few hundred accounts from an identity provider. That must not keep others from signing in.
func TestFewPrincipalsCantTakeAllSessions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := NewSessions(time.Hour, func([sha256.Size]byte) {})
		_, _ = s.Begin("first", Principal{Name: "operator"})
		for n := range maxSessions + maxOwnSessions {
			_, _ = s.Begin(rand.Text(), Principal{Name: fmt.Sprint("stranger", n/maxOwnSessions)})
		}
		if _, err := s.Begin(rand.Text(), Principal{Name: "alice"}); err != nil {
			t.Error(err)
		}
		if _, ok := s.Find("first"); !ok || len(s.byHash) != maxSessions {
			t.Errorf("there are %d sessions; the operator's exists: %v", len(s.byHash), ok)
		}
	})
}
