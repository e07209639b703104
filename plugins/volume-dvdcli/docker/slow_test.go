//go:build linux

package docker

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// slowDriver answers every call after a while. It needs no socket, so it works with a fake clock.
type slowDriver time.Duration

func (d slowDriver) RoundTrip(r *http.Request) (*http.Response, error) {
	select {
	case <-time.After(time.Duration(d)):
		w := httptest.NewRecorder()
		answers(`{}`)(w, r)
		return w.Result(), nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

// A driver may ask a cloud's API whether a volume exists. Docker waits a minute for that.
func TestSlowGet(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		create := func(takes time.Duration) error {
			d := &driver{name: "slow", url: "http://localhost", client: &http.Client{Transport: slowDriver(takes)}}
			return d.create(t.Context(), "data", nil)
		}
		if err := create(59 * time.Second); err != nil {
			t.Error(err)
		}
		if err := create(time.Hour); err == nil || !strings.Contains(err.Error(), `driver "slow" doesn't answer VolumeDriver.Get`) {
			t.Errorf("a driver that hangs: %v", err)
		}
	})
}
