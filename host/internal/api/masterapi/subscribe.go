package masterapi

import (
	"context"
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/events"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
)

// subscribe answers SUBSCRIBE.
func (e *Endpoints) subscribe(w http.ResponseWriter, r *http.Request, who auth.Principal, media endpoint.Media) error {
	return events.Source[master.State, master.Change]{
		Feed: e.Feed,
		Snapshot: func(ctx context.Context, s *master.State) (endpoint.Part, func() error, error) {
			v, err := view.New(ctx, e.Control, who, s)
			if err != nil {
				return endpoint.Part{}, nil, err
			}
			return listState(ctx, v), v.Err, nil
		},
		Select: func(ctx context.Context, s *master.State, changes []master.Change) ([]events.Pending, error) {
			v, err := view.New(ctx, e.Control, who, s)
			if err != nil {
				return nil, err
			}
			return v.Events(ctx, changes)
		},
	}.Serve(w, r, who, media, e.Subscribers)
}
