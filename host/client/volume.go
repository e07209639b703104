package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// LocalVolume is a volume that a plugin keeps on an agent's machine.
type LocalVolume struct {
	Driver string `json:"driver"`
	Name   string `json:"name"`
	// ID stays the same for as long as the volume exists. It's empty if the plugin doesn't assign IDs.
	ID string `json:"id,omitempty"`
	// SizeBytes is 0 if nothing limits the volume. UsedBytes is 0 if it isn't known.
	SizeBytes uint64 `json:"size_bytes"`
	UsedBytes uint64 `json:"used_bytes"`
	InUse     bool   `json:"in_use"`
}

// LocalVolumes returns an agent's local volumes. It omits volumes that the user may not see.
func (c *Client) LocalVolumes(ctx context.Context, at *Agent) ([]LocalVolume, error) {
	var response struct {
		Volumes []LocalVolume `json:"volumes"`
	}
	err := c.GetJSON(ctx, at, "/volumes", &response)
	return response.Volumes, err
}

// GrowLocalVolume gives a local volume a new size, such as 20GB.
func (c *Client) GrowLocalVolume(ctx context.Context, at *Agent, driver, name, size string) error {
	query := url.Values{"driver": {driver}, "name": {name}, "size": {size}}
	_, err := c.ask(ctx, at, leader.Request{Method: http.MethodPost, Path: "/volumes/grow?" + query.Encode()})
	return err
}

// DeleteLocalVolume deletes a local volume and its data, unless a task uses it.
func (c *Client) DeleteLocalVolume(ctx context.Context, at *Agent, driver, name string) error {
	query := url.Values{"driver": {driver}, "name": {name}}
	_, err := c.ask(ctx, at, leader.Request{Method: http.MethodPost, Path: "/volumes/delete?" + query.Encode(), Once: true})
	return err
}
