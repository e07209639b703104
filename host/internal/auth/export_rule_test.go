package auth

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

func TestWhichActionDecidesAnExport(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct {
		isOPA   bool
		refusal error
		want    authorizer.Action
	}{
		"authorizer-opa":          {true, nil, authorizer.ExportVolume},
		"authorizer-opa of 0.3.0": {true, sdk.Errorf(sdk.InvalidArgument, "unknown action"), authorizer.StopJob},
		"a vendor's authorizer":   {false, nil, authorizer.StopJob},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := NewControl(&oracle{
				authorize: func(r authorizer.Request) (authorizer.Answer, error) {
					if r.Action == authorizer.ExportVolume && x.refusal != nil {
						return authorizer.Answer{}, x.refusal
					}
					return authorizer.Answer{Decisions: []authorizer.Decision{{Allowed: r.Action == x.want}}, Revision: "r1"}, nil
				},
				revisions: func(ctx context.Context, emit func(authorizer.Revision) error) error {
					err := emit(authorizer.Revision{ID: "r1", Jobs: authorizer.JobsGoverned})
					<-ctx.Done()
					return err
				},
			})
			c.IsOPA = func() bool { return x.isOPA }
			go c.Run(t.Context(), nil)
			synctest.Wait()
			r, err := c.Rule(t.Context(), Principal{Name: "alice"}, authorizer.ExportVolume, []Object{Described(authorizer.JobKind, nil)})
			if err != nil || !r.Decisions[0].Allowed {
				t.Errorf("%s: got %+v and %v, want the decision about %s", name, r, err, x.want)
			}
		})
	}
}
