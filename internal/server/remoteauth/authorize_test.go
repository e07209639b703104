package remoteauth

import (
	"errors"
	"net/http"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

func TestMasterWithoutAuthorizeAllowsNothing(t *testing.T) {
	c := checkerThatKnewAlice(t, http.NotFound)
	c.Unavailable = errors.New("unavailable")
	answer, err := c.Authorize(t.Context(), "old", Question{Action: authorizer.ViewJob})
	if !errors.Is(err, c.Unavailable) || answer.Filter != nil {
		t.Errorf("got %+v and %v, want no answer, and an error that wraps Unavailable", answer, err)
	}
}
