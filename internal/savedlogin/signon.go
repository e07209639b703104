package savedlogin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const (
	// renewBefore is how long before its expiration a token is renewed.
	renewBefore = time.Minute
	// renewTime is the timeout for a renewal, and renewPause is the delay before a retry.
	renewTime, renewPause = 20 * time.Second, 10 * time.Second
)

// token holds a login's ID token, and renews it if the provider allows that. It is safe for concurrent use.
type token struct {
	mu    sync.Mutex
	login Login
	tried time.Time
}

// get returns the token, renewing it first if it's about to expire. If the token has expired, get also returns an error.
func (t *token) get() (string, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var failure error
	if time.Until(t.login.SignOn.Expires) < renewBefore && time.Since(t.tried) > renewPause {
		failure, t.tried = t.renew(), time.Now()
	}
	if time.Now().Before(t.login.SignOn.Expires) {
		return t.login.SignOn.Token, nil
	}
	return t.login.SignOn.Token, fmt.Errorf("your login %q has expired (%w); run 'mezzo login --name %[1]s'", t.login.Name,
		cmp.Or(failure, errors.New("it couldn't be renewed")))
}

func (t *token) renew() error {
	if saved, ok := t.login.reload(); ok && saved.SignOn != nil { // another command may have saved new tokens, making ours stale
		t.login = saved
	}
	old := *t.login.SignOn
	switch {
	case time.Until(old.Expires) >= renewBefore:
		return nil
	case old.RefreshToken == "":
		return errors.New("the provider has issued no refresh token")
	}
	next, err := t.login.refresh(old)
	if err != nil {
		return err
	}
	t.login.SignOn = next
	t.login.update(func(saved *Login) { saved.SignOn = next })
	return nil
}

func (l Login) refresh(old user.SignOn) (next *user.SignOn, _ error) {
	masters, err := l.Anonymous()
	if err != nil {
		return nil, err
	}
	defer masters.Close()
	ctx, cancel := context.WithTimeout(context.Background(), renewTime)
	defer cancel()
	step, _ := json.Marshal(user.SignOnRequest{Provider: old.Provider, RefreshToken: old.RefreshToken}) // can't fail
	resp, err := masters.Do(ctx, leader.Request{Method: http.MethodPost, Path: user.TokenPath, Body: step})
	if err != nil {
		return nil, err
	}
	body, err := leader.Read(resp)
	if err != nil {
		return nil, err
	}
	next = &user.SignOn{}
	return next, json.Unmarshal(body, next)
}
