//go:build linux

package image_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

// A tenant can make any number of pulls fail. Only the caller knows the tenant, so only the caller can limit the lines about them.
func TestFailedPullIsLeftToTheCaller(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	s := open(t, t.TempDir(), func(c *image.Config) {
		c.Log = slog.New(slog.NewTextHandler(&log, nil))
		c.Pull = func(context.Context, image.Job, func(string), func(*image.Image) error) error {
			return errors.New("no such image")
		}
	})
	_, err := pullNow(t, s, image.Request{Name: "app"})
	if s.Close(); err == nil || err.Error() != `pull image "app": no such image` || strings.Contains(log.String(), "no such image") {
		t.Errorf("got %v; the log has %q", err, log.String())
	}
}
