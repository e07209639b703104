package enroll

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/api/members"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// Lookup returns the agents that have a host name, an address, an ID or a name in their certificate. The masters know only the last two
// of an unreachable agent.
func Lookup(ctx context.Context, masters *leader.Client, name string) ([]members.Holder, error) {
	resp, err := masters.Do(ctx, leader.Request{Method: http.MethodGet, Path: members.CertificatesPath})
	if err != nil {
		return nil, err
	}
	body, err := leader.Read(resp)
	if err != nil {
		return nil, fmt.Errorf("list the agents' certificates: %w", err)
	}
	var all []members.Holder
	if err := json.Unmarshal(body, &all); err != nil {
		return nil, fmt.Errorf("decode the answer from %s: %w", members.CertificatesPath, err)
	}
	return slices.DeleteFunc(all, func(h members.Holder) bool {
		host, _, _ := net.SplitHostPort(h.Address)
		return name == "" || !strings.EqualFold(h.Hostname, name) && !slices.Contains([]string{h.ID, h.Certificate, h.Address, host}, name)
	}), nil
}
