package scheduler

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// mastersInterval is how often the list of masters is read while a template needs it.
const mastersInterval = 5 * time.Second

// watchMasters keeps the addresses for the template function masters() up to date.
func (s *session) watchMasters(ctx context.Context) error {
	for {
		pause := templateRound
		if s.masters.wanted.Load() {
			if all := listMasters(ctx, s.team.Masters); all != nil {
				s.masters.addresses.Store(&all)
			}
			pause = mastersInterval
		}
		if err := backoff.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// listMasters returns the sorted addresses of all masters, or nil if none answers. A lone master doesn't send the
// Mezzo-Masters header, so the request's address is used instead.
func listMasters(ctx context.Context, masters *leader.Client) []string {
	ctx, cancel := context.WithTimeout(ctx, mastersInterval)
	defer cancel()
	response, err := masters.Do(ctx, leader.Request{Method: http.MethodGet, Path: "/version"})
	if err != nil {
		return nil
	}
	defer response.Body.Close()
	if all := response.Header.Values("Mezzo-Masters"); len(all) > 0 {
		return slices.Sorted(slices.Values(all))
	}
	return []string{response.Request.URL.Host}
}

// masterList holds the masters' addresses. They're only fetched once a template has asked for them.
type masterList struct {
	wanted    atomic.Bool
	addresses atomic.Pointer[[]string]
}

func (l *masterList) known() []string {
	if l == nil || l.addresses.Load() == nil {
		return nil
	}
	return *l.addresses.Load()
}
