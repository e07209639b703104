package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// GetJSON sends a GET request to an agent, or to the leading master if at is nil, and decodes the JSON response into v.
func (c *Client) GetJSON(ctx context.Context, at *Agent, path string, v any) error {
	return c.AskJSON(ctx, at, leader.Request{Method: http.MethodGet, Path: path}, v)
}

// PostJSON is like GetJSON, but sends a POST request without a body.
func (c *Client) PostJSON(ctx context.Context, at *Agent, path string, v any) error {
	return c.AskJSON(ctx, at, leader.Request{Method: http.MethodPost, Path: path}, v)
}

// PutJSON is like GetJSON, but sends a PUT request with the path, and the body or the stream, of req.
func (c *Client) PutJSON(ctx context.Context, at *Agent, req leader.Request, v any) error {
	req.Method = http.MethodPut
	return c.AskJSON(ctx, at, req, v)
}

// AskJSON is like GetJSON, for any request.
func (c *Client) AskJSON(ctx context.Context, at *Agent, req leader.Request, v any) error {
	data, err := c.ask(ctx, at, req)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, v); err != nil {
		return fmt.Errorf("decode response to %s: %w", req.Path, err)
	}
	return nil
}

func (c *Client) ask(ctx context.Context, at *Agent, req leader.Request) ([]byte, error) {
	if at == nil {
		resp, err := c.Do(ctx, req)
		if err != nil {
			return nil, err
		}
		return leader.Read(resp)
	}
	resp, err := c.sendAgent(ctx, at, req)
	if err != nil {
		return nil, err
	}
	return leader.Read(resp)
}

// AgentAt returns the daemon at an address that the user has chosen, host:port or a URL. The client sends its secret there.
func (c *Client) AgentAt(text string) (*Agent, error) {
	u, err := c.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("daemon's %w", err)
	}
	return &Agent{URL: u}, nil
}

// Get is like GetJSON, but returns the response as it is.
func (c *Client) Get(ctx context.Context, at *Agent, path string) ([]byte, error) {
	return c.ask(ctx, at, leader.Request{Method: http.MethodGet, Path: path})
}

// Post sends JSON to an endpoint of the leading master that changes something.
func (c *Client) Post(ctx context.Context, path string, body []byte) error {
	_, err := c.ask(ctx, nil, leader.Request{Method: http.MethodPost, Path: path, Body: body, Once: true})
	return err
}
