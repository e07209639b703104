package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// Identity is who the master takes the client for. It's empty if the master doesn't authenticate.
type Identity struct {
	Principal string            `json:"principal"`
	Groups    []string          `json:"groups"`
	Claims    map[string]string `json:"claims,omitempty"`
	Expires   time.Time         `json:"expires,omitzero"`
}

// Identity asks a master who the client is.
func (c *Client) Identity(ctx context.Context) (Identity, error) {
	resp, err := c.Do(ctx, leader.Request{Method: http.MethodGet, Path: "/auth/session"})
	if err != nil {
		return Identity{}, err
	}
	body, err := leader.Read(resp)
	if err != nil {
		return Identity{}, err
	}
	var answer struct {
		Identity
		Problem     string `json:"problem"`
		Unavailable bool   `json:"unavailable"`
	}
	if err := json.Unmarshal(body, &answer); err != nil {
		return Identity{}, fmt.Errorf("decode the master's answer: %w", err)
	}
	if answer.Unavailable {
		return Identity{}, &leader.StatusError{Status: http.StatusServiceUnavailable, Text: answer.Problem, URL: resp.Request.URL.Host}
	}
	if answer.Problem != "" {
		principal, _, _ := resp.Request.BasicAuth()
		return Identity{}, &leader.StatusError{Status: http.StatusUnauthorized, Text: answer.Problem, URL: resp.Request.URL.Host, Principal: principal}
	}
	return answer.Identity, nil
}
