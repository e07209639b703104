package account

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const signOnPrompt = `To sign in with %s, open this address in a browser, on any machine:

  %s

To use a name and a secret instead, press Ctrl-C and pass --principal NAME.
Code that the browser shows: `

// signInWays lists the login methods that a master offers to an anonymous client.
type signInWays struct {
	Required bool `json:"required"`
	Methods  []struct {
		Type string `json:"type"`
		Name string `json:"name"`
	} `json:"methods"`
}

// providers returns the names of the providers for single sign-on, in the master's order.
func (w signInWays) providers() (names []string) {
	for _, m := range w.Methods {
		if m.Type == "oidc" {
			names = append(names, m.Name)
		}
	}
	return names
}

// signOn has the user sign in with a browser and paste the resulting code. It needs no local listener, so it also works over SSH.
func (c *loginCommand) signOn(ctx context.Context, masters *leader.Client, providers []string) (*user.SignOn, error) {
	step := user.SignOnRequest{Provider: slices.Index(providers, c.provider), Verifier: rand.Text() + rand.Text()}
	switch {
	case len(providers) == 0:
		return nil, cli.UsageError{Err: fmt.Errorf("the cluster has no single sign-on, so leave out --provider %q", c.provider)}
	case c.provider == "" && len(providers) == 1:
		step.Provider = 0
	case step.Provider < 0:
		return nil, cli.UsageError{Err: fmt.Errorf("pass --provider with one of %q, or --principal to log in with a secret", providers)}
	}
	master := masters.Last() // the provider's code is tied to the callback URL, which has this master's address
	page, err := post(ctx, masters, master, user.SignOnPath, step)
	if err != nil {
		return nil, fmt.Errorf("begin the single sign-on: %w", err)
	}
	fmt.Fprintf(cli.Messages(ctx), signOnPrompt, cli.Escape(providers[step.Provider]), cli.Escape(string(page)))
	if step.Code, err = ask(ctx, ""); err != nil {
		return nil, err
	}
	step.Code = strings.Join(strings.Fields(step.Code), "")
	answer, err := post(ctx, masters, master, user.TokenPath, step)
	if err != nil {
		return nil, fmt.Errorf("finish the single sign-on: %w", err)
	}
	tokens := &user.SignOn{}
	return tokens, json.Unmarshal(answer, tokens)
}

func post(ctx context.Context, masters *leader.Client, master *url.URL, path string, step user.SignOnRequest) ([]byte, error) {
	body, _ := json.Marshal(step) // can't fail
	resp, err := masters.Send(ctx, master, leader.Request{Method: http.MethodPost, Path: path, Body: body})
	if err != nil {
		return nil, err
	}
	return leader.Read(resp)
}
