package client

import (
	"context"
	"net/url"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// Shares reports which roles are waiting for resources, lending them or borrowing them.
type Shares struct {
	// Allocator is the allocator's name in the masters' configuration. It's also the owner of the allocator's shared documents.
	Allocator string            `json:"allocator"`
	Roles     []allocator.Share `json:"roles"`
	// Frameworks has the names of the waiting frameworks, by ID.
	Frameworks map[string]string `json:"frameworks"`
}

// Shares returns the shares of the roles that the user may see. The error has the status 501 if the allocator doesn't report shares.
func (c *Client) Shares(ctx context.Context) (Shares, error) {
	var shares Shares
	err := c.GetJSON(ctx, nil, "/shares", &shares)
	return shares, err
}

// RecordedUsage returns the resource-hours of the roles that the user may see. It ignores r.Now. A zero r.Since means from the
// beginning, and a zero r.Until means until now. The error has the status 501 if the allocator doesn't record usage.
func (c *Client) RecordedUsage(ctx context.Context, r allocator.UsageRequest) (allocator.Usage, error) {
	query := url.Values{"step": {r.Step.String()}}
	for name, t := range map[string]time.Time{"since": r.Since, "until": r.Until} {
		if !t.IsZero() {
			query.Set(name, t.UTC().Format(time.RFC3339Nano))
		}
	}
	var usage allocator.Usage
	err := c.GetJSON(ctx, nil, "/usage?"+query.Encode(), &usage)
	return usage, err
}
